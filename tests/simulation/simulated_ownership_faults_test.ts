/** The simulation of ownership finds a planted fault in each rule. */
import { assertMatch, assertRejects } from "@std/assert";
import { mutantTest } from "../harness/_mutant.ts";
import { simulateOwnership } from "./ownership/_simulate.ts";
import type { Modules } from "./ownership/features.ts";
import { Violation } from "./ownership/invariants.ts";
import type { Theme } from "./ownership/trees.ts";

/** Maximum number of seeds. Most faults need fewer than ten. */
const SEEDS = 300;

interface Fault {
  readonly file: string;
  readonly code: string;
  readonly fault: string;
  /** The trees that show it soonest. */
  readonly theme: Theme;
  readonly setting?: "restores";
  /** The invariants that it breaks. */
  readonly breaks: RegExp;
}

const OVERTAKES = /work follows/;
const IS_NOT_REPAIRED = /does not repair|retry is forgotten/;

const FAULTS: Readonly<Record<string, Fault>> = {
  // 3. `Promise.all` rejects when its other branches have come to rest. It comes first, as the gate plants only that one.
  "Promise.all rejects at once": {
    file: "races.ts",
    code: "if (isAll && this.#isEager()) return settle();",
    fault: "if (isAll) return settle();",
    theme: "anything",
    breaks: OVERTAKES,
  },

  // 1. A run owns what it starts, and keeps it while it may need it.
  "an owned child expires": {
    file: "runner.ts",
    code: 'if (head?.state === "failed" && head.handling === "pending") {',
    fault: "if (false) {",
    theme: "outage",
    breaks: IS_NOT_REPAIRED,
  },
  "a retry restarts a child": {
    file: "parent_link.ts",
    code: 'if (head.state === "failed") this.#child.retry(mustContinue);',
    fault: `if (head.state === "failed") {
      this.#child.clear();
      return this.#start({ ...request, continues: undefined });
    }`,
    theme: "outage",
    breaks: /happens twice/,
  },
  "a run that is over keeps its children": {
    file: "family.ts",
    code: 'this.#send(key, row.child, "release");',
    fault: "",
    theme: "anything",
    breaks: /outlives its root/,
  },

  // 2. A step settles when all its work has stopped.
  "a failed run answers while its children work": {
    file: "parent_link.ts",
    code: "|| !replyTo || family.isBusy) return;",
    fault: "|| !replyTo) return;",
    theme: "anything",
    breaks: OVERTAKES,
  },
  "a cancelled job answers while its handler runs": {
    file: "queue.ts",
    code:
      "this.#heldAnswers.add({ replyTo, kind, counts, worker, id, added, since });",
    fault: "",
    theme: "cancel",
    breaks: OVERTAKES,
  },
  "a child that works can be removed": {
    file: "runner.ts",
    code: 'if (head?.handling === "pending" && isBusy) {',
    fault: "if (false) {",
    theme: "anything",
    breaks: OVERTAKES,
  },
  "an aborted step resolves with what it has": {
    file: "attempt.ts",
    code: "this.#isUnfinished(result) ?",
    fault: "false ?",
    theme: "cancel",
    breaks: /is not complete/,
  },

  // 4. A run ends last.
  "a run ends with its function": {
    file: "execution.ts",
    code:
      "open.values().every((call) => isIdle(call) || isWorn && !call.isShielded);",
    fault: "true;",
    theme: "cancel",
    breaks: /branch is dropped|work follows|last step|compensation is lost/,
  },
  "a last failure is dropped": {
    file: "execution.ts",
    code: "const error = owed ?? dropped;",
    fault: "const error = owed;",
    theme: "anything",
    breaks: /last step has failed/,
  },

  // 5. A cancel lasts, and a failure is only a pause.
  "a function can swallow a cancel": {
    file: "execution.ts",
    code: "(this.#run.isCancelled() || isClosing)",
    fault:
      "(this.#run.isCancelled() && this.#invocation.cancels === 0 || isClosing)",
    theme: "cancel",
    breaks: /begins after a cancel/,
  },
  "a cancel misses a failed run": {
    file: "runner.ts",
    code: 'if (head.isCancelled && head.state !== "failed") return false;',
    fault: 'if (head.isCancelled || head.state === "failed") return false;',
    theme: "cancel",
    breaks: /after a cancel|finish a cancel|hangs/,
  },
  "a cancelled run hides its failed compensation": {
    file: "execution.ts",
    code: 'if (owed) return { state: "failed", error: owed, owes: true };',
    fault: 'if (owed) return { state: "cancelled" };',
    theme: "cancel",
    breaks: /compensation is lost/,
  },
  "a parent ignores the failed compensation of its child": {
    file: "family.ts",
    code: "if (answer.owes) {",
    fault: "if (false) {",
    theme: "cancel",
    breaks: /work follows|compensation is lost/,
  },

  // 6. A retry goes through the root.
  "a job is retried alone": {
    file: "queue.ts",
    code: "if (!job.replyTo || isReleased(job)) {",
    fault: "if (true) {",
    theme: "outage",
    breaks: /does not repair|work follows/,
  },
  "a run is retried alone": {
    file: "runner.ts",
    code: "if (!this.#parent.hasAnswered) {",
    fault: "if (true) {",
    theme: "outage",
    breaks: /without its parent|work follows|does not repair/,
  },
  "a retry that comes while the run works is forgotten": {
    file: "family.ts",
    code:
      "store.set(key, { ...row, child: { ...row.child, isWanted: true } });",
    fault: "",
    theme: "outage",
    breaks: IS_NOT_REPAIRED,
  },
  "retryAll runs a handled job": {
    file: "queue.ts",
    code: "if (isReleased(job) && !includeHandled) skipped++;",
    fault: "if (false) skipped++;",
    theme: "anything",
    breaks: OVERTAKES,
  },

  // A restore can lose a request or an answer.
  "a run never asks its children": {
    file: "family.ts",
    code: "if (!isHeld) sendRequest(this.#run, key, child, op);",
    fault: "",
    theme: "anything",
    setting: "restores",
    breaks: /hangs/,
  },
};

for (
  const [name, { theme, breaks, setting = "disks", ...fault }] of Object
    .entries(FAULTS)
) {
  Deno.test(mutantTest(
    `the simulation finds it if ${name}`,
    {
      ...fault,
      folder: "devts/",
      only: [
        "workflows/",
        "define/",
        ...fault.file === "queue.ts" ? ["jobs/"] : [],
      ],
    },
    ["define/mod.ts", "workflows/workflow.ts"],
    async (mutant) => {
      // They are copies of those modules.
      const modules = mutant as unknown as Modules;
      const search = {
        setting,
        servers: 1,
        seed: 1,
        seeds: SEEDS,
      } as const;
      const { message } = await assertRejects(
        () => simulateOwnership({ ...search, modules, theme }),
        Violation,
      );
      const [title = ""] = message.split("\n");
      assertMatch(title, breaks, message);
    },
  ));
}
