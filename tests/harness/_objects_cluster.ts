/**
 * Clusters of `ObjectsProcess`es, each with a file that survives its restarts.
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { ObjectsProcess } from "./objects_process.ts";

/** The ids of the hosts. All are voters. */
export const HOSTS: readonly string[] = ["n0", "n1", "n2"];

/** An acknowledged call that has added 1 to a key. */
interface Added {
  readonly key: string;
  readonly sum: number;
  readonly token: number;
}

/** Resolves after some ms. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Three hosts with files of their own, and a node that only calls. */
export class ObjectsCluster implements AsyncDisposable {
  readonly #nodes = new Map<string, ObjectsProcess>();
  readonly #addresses = new Map<string, string>();
  readonly #folder: string;
  readonly #timeout: number;

  private constructor(folder: string, timeout: number) {
    this.#folder = folder;
    this.#timeout = timeout;
  }

  /** `timeout` is the time limit of calls, in ms. */
  static async start(timeout = 30_000): Promise<ObjectsCluster> {
    const folder = await Deno.makeTempDir();
    const cluster = new ObjectsCluster(folder, timeout);
    for (const id of [...HOSTS, "caller"]) await cluster.restart(id);
    await Promise.all([...HOSTS, "caller"].map((id) => cluster.ready(id)));
    return cluster;
  }

  /** Starts a node, again if it has run before. */
  async restart(id: string): Promise<void> {
    await this.#nodes.get(id)?.[Symbol.asyncDispose]();
    const file = `${this.#folder}/${id}.db`;
    const node = new ObjectsProcess({
      id,
      voters: HOSTS,
      timeout: this.#timeout,
      ...HOSTS.includes(id) ? { file } : {},
    });
    this.#nodes.set(id, node);
    const address = this.#addresses.get(id) ?? "tcp://127.0.0.1:0";
    this.#addresses.delete(id);
    const others = [...this.#addresses.values()];
    this.#addresses.set(id, String(await node.order("listen", address)));
    if (others.length > 0) await node.order("join", ...others);
  }

  async ready(id: string): Promise<void> {
    await this.node(id).order("ready");
  }

  address(id: string): string {
    return this.#addresses.get(id) ?? "";
  }

  node(id: string): ObjectsProcess {
    const node = this.#nodes.get(id);
    assert(node, `there is no node "${id}"`);
    return node;
  }

  /** Waits until the clients of the caller have made some more calls. */
  async goesOn(): Promise<void> {
    const caller = this.node("caller");
    const before = Number(await caller.order("progress"));
    while (Number(await caller.order("progress")) < before + 10) {
      await pause(20);
    }
  }

  /**
   * Ends the clients of the caller, and checks that each acknowledged call took effect once, that tokens
   * rose, and that those who watch have seen each change once. Returns the errors of calls that failed.
   */
  async unload(): Promise<readonly string[]> {
    const caller = this.node("caller");
    const results = await caller.order("unload");
    const { added, failed, unexpected } = resultsOf(results);
    assertEquals(unexpected, [], "watchers have missed events");
    for (const [key, own] of Map.groupBy(added, ({ key }) => key)) {
      const sorted = own.toSorted((a, b) => a.sum - b.sum);
      const sums = new Set(sorted.map(({ sum }) => sum));
      assertEquals(sums.size, own.length, `a sum of "${key}" came twice`);
      const tokens = sorted.map(({ token }) => token);
      assertEquals(tokens, tokens.toSorted((a, b) => a - b), "tokens fall");
      const total = Number(await caller.order("sum", key));
      const unsure = failed.filter((one) => one.key === key).length;
      assert(
        total >= own.length && total <= own.length + unsure,
        `"${key}" is ${total} after ${own.length} calls, and ${unsure} that failed`,
      );
    }
    return failed.map(({ error }) => error);
  }

  /** Deletes the file of a node that does not run. */
  async loseDisk(id: string): Promise<void> {
    for await (const { name } of Deno.readDir(this.#folder)) {
      if (name.startsWith(id)) await Deno.remove(`${this.#folder}/${name}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const nodes = [...this.#nodes.values()];
    await Promise.all(nodes.map((node) => node[Symbol.asyncDispose]()));
    await Deno.remove(this.#folder, { recursive: true });
  }
}

function resultsOf(results: unknown): {
  readonly added: readonly Added[];
  readonly failed: readonly { readonly key: string; readonly error: string }[];
  readonly unexpected: readonly unknown[];
} {
  assert(typeof results === "object" && results !== null);
  assert("acknowledged" in results && Array.isArray(results.acknowledged));
  assert("failed" in results && Array.isArray(results.failed));
  assert("unexpected" in results && Array.isArray(results.unexpected));
  return {
    unexpected: results.unexpected,
    added: results.acknowledged.map(([key, sum, token]) => ({
      key: String(key),
      sum: Number(sum),
      token: Number(token),
    })),
    failed: results.failed.map(([key, error]) => ({
      key: String(key),
      error: String(error),
    })),
  };
}
