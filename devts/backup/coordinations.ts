/** Reads and replaces the marks of `once` and the values of all coordinations. In a file, each is a key with one row. */
import { compareText, internalsOf, unpack } from "@devts/node/internal";
import {
  type AdminClient,
  areSavedRegisters,
  type BackupService,
  backupServiceOf,
  type CoordinationReport,
  type KeyEntry,
  SAVED,
  type SavedRegister,
} from "@devts/node/objects/internal";

/** Time that a server has for a request, in ms. */
const TIMEOUT = 35_000;
/** Name of the row with the value. */
const ROW = "";

/** A coordination, and the servers that have it. */
export interface Coordination {
  readonly name: string;
  readonly servers: readonly string[];
  /** `false` if its registers cannot list their keys, so that it cannot be read. */
  readonly hasKeys: boolean;
  /** Names the snapshot from which it is read. */
  readonly snapshot?: string;
}

/** The coordinations of a cluster. */
export class Coordinations {
  readonly #client: AdminClient;
  readonly #service: BackupService;

  constructor(client: AdminClient) {
    this.#client = client;
    this.#service = backupServiceOf(client.scope);
  }

  /** Returns those of the running servers. */
  async all(): Promise<Coordination[]> {
    const { scope } = this.#service;
    const reports = await this.#client.askAll(
      this.#servers(),
      "its coordinations",
      (server, options) => scope.request(server, "names", undefined, options),
      (one): one is CoordinationReport =>
        Array.isArray(one) && typeof one[0] === "string",
    );
    return Array.from(
      Map.groupBy(reports, ({ item: [name] }) => name),
      ([name, all]) => ({
        name,
        servers: all.map(({ server }) => server),
        hasKeys: all.every(({ item: [, hasKeys] }) => hasKeys),
      }),
    ).sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** Returns the features that have data in their databases. */
  async stored(): Promise<string[]> {
    const { scope } = this.#service;
    const names = await this.#client.askAll(
      this.#servers(),
      "what its database has",
      (server, options) => scope.request(server, "stored", undefined, options),
      (name) => typeof name === "string",
    );
    return names.map(({ item }) => item);
  }

  /** Returns the keys of all marks and values. */
  async keysOf(one: Coordination): Promise<Set<string>> {
    const keys = new Set<string>();
    for (const kind of ["marks", "values"] as const) {
      for await (const page of this.read(one, kind)) {
        for (const { key } of page) keys.add(key);
      }
    }
    return keys;
  }

  /** Iterates over pages of marks or values. */
  async *read(
    one: Coordination,
    kind: keyof typeof SAVED,
  ): AsyncGenerator<KeyEntry[]> {
    const { scope } = this.#service;
    const { name, snapshot } = one;
    for (let after = "";;) {
      const request = {
        name,
        prefix: SAVED[kind],
        after,
        ...snapshot !== undefined && { snapshot },
      };
      const page: unknown = await this.#client.retry(
        one,
        0,
        (server) =>
          scope.request(server, "read", request, { timeout: TIMEOUT }),
      );
      if (!areSavedRegisters(page)) throw new Error("a reply is malformed");
      const [last] = page.at(-1) ?? [];
      if (last === undefined) return;
      // Servers sort by code units, and snapshots by UTF-8.
      if (last <= after && compareText(last, after) <= 0) {
        throw new Error("a reply is out of order");
      }
      after = last;
      yield page.map(([key, value]) => ({
        key,
        alarm: 0,
        rows: new Map([[ROW, unpack(value)]]),
      }));
    }
  }

  /** Stores a page that {@linkcode read} has returned. An entry without rows is deleted. */
  async write(one: Coordination, entries: readonly KeyEntry[]): Promise<void> {
    const { scope, packer } = this.#service;
    const registers = entries.map(({ key, rows }): SavedRegister => {
      const value = rows.get(ROW);
      return [key, value ? packer.pack(value) : null];
    });
    const request = { name: one.name, registers };
    await this.#client.retry(
      one,
      0,
      (server) => scope.request(server, "write", request, { timeout: TIMEOUT }),
    );
  }

  /** Deletes all marks and values but those with some keys. */
  async keepOnly(one: Coordination, keys: ReadonlySet<string>): Promise<void> {
    for (const kind of ["marks", "values"] as const) {
      for await (const page of this.read(one, kind)) {
        const others = page.filter(({ key }) => !keys.has(key))
          .map((entry) => ({ ...entry, rows: new Map() }));
        if (others.length > 0) await this.write(one, others);
      }
    }
  }

  #servers(): string[] {
    const { scope, isServing } = this.#service;
    const without = internalsOf(scope).nodesWithout("names");
    const others = scope.members.keys().filter((id) => !without.has(id));
    return [...isServing ? [scope.id] : [], ...others];
  }
}
