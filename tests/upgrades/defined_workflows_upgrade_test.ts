/** Runs in flight move between `workflow()` and `define.workflow`, in both directions. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import {
  define,
  type DefinedStep,
  type DefinedWorkflow,
  mount,
} from "@devts/devts/define";
import { sqlite } from "@devts/devts/storage/sqlite";
import { RunConflictError, WorkflowError } from "@devts/devts/workflows";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";

const PROGRAM = new URL("../harness/reminders_program.ts", import.meta.url);

type Messages = { paid: string; late: void; reminded: void; refunded: void };
type Orders = DefinedWorkflow<string, string | undefined, Messages>;

/** The workflow of the program, as a definition. A run with the input "plain" still uses `Promise.race`. */
const orders = define.workflow(
  "orders",
  async (step: DefinedStep<unknown, Messages>, input: string) => {
    try {
      for (;;) {
        const [paid, late] = [step.waitFor("paid"), step.waitFor("late")];
        const first = input === "plain"
          ? await Promise.race([paid, late])
          : (await step.race({ paid, late })).value;
        if (first?.data) return first.data;
        await step.waitFor("reminded");
      }
    } catch {
      await step.shielded.waitFor("refunded");
      return await step.do("go on", () => "went on");
    }
  },
);

/** Uses the definition on a server. */
async function onDefinition(
  file: string,
  use: (flow: Orders) => Promise<void>,
): Promise<void> {
  await using node = createNode({
    cluster: "shop",
    id: "a",
    storage: sqlite(file),
    logLevel: "error",
  });
  const app = mount(node, { orders });
  await node.start({ listen: "tcp://127.0.0.1:0" });
  await use(app.orders);
  await node.drain();
}

/** Uses the definition on a node without a storage, while the program executes the runs. */
async function onProgram(
  file: string,
  use: (flow: Orders) => Promise<void>,
): Promise<void> {
  const config = new URL("deno.json", ROOT).pathname;
  await using server = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--config", config, PROGRAM.pathname, file],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const output = server.stdout.getReader();
  const address = new TextDecoder().decode((await output.read()).value);
  await output.cancel();
  await using node = createNode({ cluster: "shop", logLevel: "error" });
  const app = mount(node, { orders });
  await node.join(address);
  await use(app.orders);
  await server.stdin.close();
  assert((await server.status).success);
}

function reaches(
  flow: Orders,
  id: string,
  name: string,
  state = "waiting",
): Promise<unknown> {
  return eventually(async () =>
    (await flow.get(id))?.steps.some((one) =>
      one.name === name && one.state === state
    ) === true
  );
}

/** Starts a run whose payment is with the loser of a race. */
async function startPaid(flow: Orders, id: string): Promise<void> {
  await flow.start(id, { id });
  await flow.send(id, "late");
  await reaches(flow, id, "reminded");
  await flow.send(id, "paid", "paid");
  await reaches(flow, id, "paid", "done");
}

async function cancel(flow: Orders, id: string): Promise<void> {
  await flow.start(id, { id });
  await flow.cancel(id);
  await reaches(flow, id, "refunded");
}

/** Sends a last message. Returns the result of the run, or why it has none. */
async function finish(
  flow: Orders,
  id: string,
  name: "reminded" | "refunded",
): Promise<unknown> {
  await flow.send(id, name);
  return await flow.result(id).catch(({ reason }: WorkflowError) => reason);
}

Deno.test("runs move between a definition and workflow()", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const file = `${folder}/a.db`;
  await onProgram(file, async (flow) => {
    for (const id of ["plain", "old paid"]) await startPaid(flow, id);
    await flow.start("old", { id: "old" });
    await assertRejects(
      () => flow.start("other", { id: "old" }),
      RunConflictError,
    );
    await assertRejects(() => flow.send("none", "late"), WorkflowError);
  });
  await onDefinition(file, async (flow) => {
    assertEquals(await finish(flow, "plain", "reminded"), "paid");
    assertEquals(await finish(flow, "old paid", "reminded"), "paid");
    await cancel(flow, "old");
    assertEquals(await finish(flow, "old", "refunded"), "cancelled");
    await startPaid(flow, "new paid");
    await cancel(flow, "rolled back");
    await flow.start("new", { id: "new" });
  });
  await onProgram(file, async (flow) => {
    assertEquals(await finish(flow, "new paid", "reminded"), "paid");
    assertEquals(await finish(flow, "rolled back", "refunded"), "cancelled");
    await cancel(flow, "new");
  });
  await onDefinition(file, async (flow) => {
    assertEquals(await finish(flow, "new", "refunded"), "cancelled");
  });
});
