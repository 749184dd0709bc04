/** Servers of `upgrade_program.ts`, of this release and the previous one. */
import { assert } from "@std/assert";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import { FeatureProcess } from "./_feature_process.ts";
import { PREVIOUS, sharedCheckoutOf } from "./released.ts";
import type { Settings } from "./upgrade_program.ts";

const PROGRAM = new URL("./upgrade_program.ts", import.meta.url);

/** The checkout of the previous release; `null` if this one lacks its commit. */
export const OLD: URL | null = await sharedCheckoutOf(PREVIOUS);

type Age = Settings["age"];

function rootOf(age: Age): URL {
  assert(OLD);
  return age === "old" ? OLD : ROOT;
}

/** A process of the program. */
export class Server extends FeatureProcess {
  constructor(settings: Settings) {
    super(rootOf(settings.age), PROGRAM, JSON.stringify(settings));
  }

  /** Resolves once it is ready, and rejects with the error of its start. */
  async started(): Promise<this> {
    await this.ask("program.started");
    return this;
  }

  /** Resolves once its log has a text. */
  logs(text: string): Promise<void> {
    return eventually(() => this.log.includes(text)).catch((cause) => {
      throw new Error(`The log lacks ${text}:\n${this.log}`, { cause });
    });
  }

  /** Lets it drain, and waits until it has exited. */
  async stop(): Promise<void> {
    this.signal("SIGTERM");
    await this.exited;
  }
}

/** The servers of an application, with fixed ids and addresses. Without a database, each has a file. */
export class Site extends AsyncDisposableStack {
  readonly folder: string = this.adopt(
    Deno.makeTempDirSync(),
    (folder) => Deno.remove(folder, { recursive: true }),
  );
  readonly #ids: readonly string[];
  readonly #url: string | undefined;
  readonly #addresses: ReadonlyMap<string, string>;

  constructor(ids: readonly string[], url?: string) {
    super();
    this.#ids = ids;
    this.#url = url;
    this.#addresses = new Map(
      ids.map((id) => [id, `tcp://127.0.0.1:${freePort()}`]),
    );
  }

  fileOf(id: string): string {
    return `${this.folder}/${id}.db`;
  }

  /** Starts a process, and does not wait for it. */
  spawn(age: Age, id: string, more: Partial<Settings> = {}): Server {
    const hasVoters = !this.#url && this.#ids.length > 1;
    return this.use(
      new Server({
        id,
        cluster: "shop",
        age,
        place: this.#url ?? this.fileOf(id),
        ...!more.postgres?.relay &&
          { listen: this.#addresses.get(id) ?? "tcp://127.0.0.1:0" },
        ...hasVoters &&
          { voters: this.#ids, join: [...this.#addresses.values()] },
        ...more,
      }),
    );
  }

  /** Starts a server for each id, and resolves once all are ready. */
  async start(age: Age): Promise<[Server, ...Server[]]> {
    const [first, ...others] = await Promise.all(
      this.#ids.map((id) => this.spawn(age, id).started()),
    );
    assert(first);
    return [first, ...others];
  }

  /** Runs the command line of a release. Rejects with its errors if it fails. */
  async devts(age: Age, ...args: string[]): Promise<void> {
    const cli = new URL("devts/cli/mod.ts", rootOf(age)).pathname;
    const join = this.#url ? [] : ["--join", ...this.#addresses.values()];
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", cli, ...args, ...join.slice(0, 2), "--cluster=shop"],
      env: { DATABASE_URL: this.#url ?? "" },
    }).output();
    if (!success) throw new Error(new TextDecoder().decode(stderr));
  }
}
