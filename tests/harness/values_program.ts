/** A server that describes the values which it gets. It runs with any release, until its input ends. */
import { createNode, type Node } from "@devts/devts";
import { type Jobs, jobs, PermanentError } from "@devts/devts/jobs";
import { KeyedObject, type Objects, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";
import { type Workflow, workflow } from "@devts/devts/workflows";

/** The features of a node. */
interface Features {
  readonly describers: Objects<Describer>;
  readonly queue: Jobs<unknown, unknown>;
  readonly runs: Workflow<void, string>;
}

function describe(value: unknown): string {
  return Deno.inspect(value, { breakLength: Infinity, compact: true });
}

let own: Features | null = null;

class Describer extends KeyedObject {
  describe(...args: unknown[]): string {
    return describe(args);
  }
  async resultOf(id: string): Promise<string> {
    return describe(await own?.queue.result(id));
  }
  /** Returns the names of all rows, after it has set one. */
  mark(name: string): string[] {
    this.store.set(name, true);
    return this.store.entries().map(([name]) => name);
  }
  fail(): void {
    throw Object.assign(new PermanentError("no funds"), { status: 402 });
  }
}

/** Adds the features to a node. The step of a run returns `result`. */
export function useFeatures(node: Node, result?: unknown): Features {
  return {
    describers: node.use("describers", objects(Describer)),
    queue: node.use("queue", jobs<unknown, unknown>()),
    runs: node.use(
      "runs",
      workflow(async (step) => {
        const value = await step.do("work", () => result);
        await step.waitFor("go");
        return describe(value);
      }),
    ),
  };
}

/** Returns the server of a file. */
export function serverOf(file: string): Node {
  const storage = sqlite(file);
  return createNode({
    cluster: "test",
    id: "a",
    voters: ["a"],
    storage,
    logLevel: "none",
  });
}

/** Runs this server with the release at `root`, and returns a node that has joined it. The stack ends both. */
export async function joinReleased(
  stack: AsyncDisposableStack,
  root: URL,
  file: string,
): Promise<Node> {
  const config = new URL("deno.json", root).pathname;
  const old = stack.use(
    new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--config", config, import.meta.url, file],
      stdin: "piped",
      stdout: "piped",
    }).spawn(),
  );
  stack.defer(() => old.stdin.close().then(() => old.status).then(() => {}));
  const output = old.stdout.getReader();
  const { value: address } = await output.read();
  await output.cancel();
  const node = stack.use(
    createNode({ cluster: "test", voters: ["a"], logLevel: "none" }),
  );
  await node.join(new TextDecoder().decode(address));
  return node;
}

if (import.meta.main) {
  await using node = serverOf(Deno.args[0] ?? "");
  own = useFeatures(node);
  own.queue.work(describe);
  const address = await node.listen("tcp://127.0.0.1:0");
  await node.start();
  await Deno.stdout.write(new TextEncoder().encode(address));
  await Deno.stdin.readable.pipeTo(new WritableStream());
}
