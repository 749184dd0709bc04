/** Workflows in virtual time, with faults. The test runs a few seeds; `SEEDS=1000` runs many. */
import { assertMatch } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { workflowWith } from "../workflow.ts";
import { type Script, simulate } from "./_simulation.ts";

/** Number of seeds in which a planted fault must show. */
const SEARCH = 20;

testSeeds(
  "runs end as they should, and repeat no completed step, whatever fails",
  2,
  async (seed) => {
    for (const script of ["run", "runPauses", "runShortKinds"] as const) {
      await simulate(workflowWith, seed, script);
    }
  },
);

/** For each rule of the README: a file, the code that keeps the rule, a fault in its place, and what that causes. */
const RULES: Readonly<
  Record<string, readonly [string, string, string, RegExp, Script?]>
> = {
  "1: a step starts after all earlier results are committed": [
    "attempts.ts",
    "await this.#run.confirmed()",
    "true",
    /sees was|its state was|was repeated/,
  ],
  "1: and only under a valid lease": [
    "runner.ts",
    "object.confirmed()",
    "object.committed()",
    /was repeated after it had completed|after its refund/,
    "runPauses",
  ],
  "2: a step is identified by its name and a count": [
    "replay.ts",
    "${name}#${count}",
    "${name}#1",
    /has the key of another/,
  ],
  "3: promises settle in their recorded order": [
    "journal.ts",
    "([, { order: a = 0 }], [, { order: b = 0 }]) => a - b",
    "([{ n: a }], [{ n: b }]) => a - b",
    /its state was|has two keys|has the key of another/,
  ],
  "4: a suspension throws nothing": [
    "execution.ts",
    '    this.#role = "stopped";\n',
    '    this.#role = "stopped";\nfor (const call of this.#journal.open) call.reject(reason);',
    /has caught its suspension/,
  ],
  "5: the first execution also gets stored results": [
    "attempts.ts",
    "await attempt.run();",
    `await attempt.run();
     if (call.name === "value") { const { resolve } = call; call.resolve = () => resolve(call.request.work()); }`,
    /its state was/,
  ],
  "6: a run starts nothing while its history has an unasked step": [
    "execution.ts",
    "isBlocked = this.#replay.left > 0",
    "isBlocked = false",
    /charge has two keys/,
  ],
  "7: messages are deduplicated": [
    "runner.ts",
    "id !== null && this.#inbox.has(name, id)",
    "false",
    /mail .* is listed as done: 1,1/,
  ],
  "7: messages are stored before the start": [
    "runner.ts",
    'if (state === undefined) this.#run.plan("unstarted", at + rules.keep);',
    "if (state === undefined) this.#store.delete(this.#inbox.next(name).row);",
    /has not ended/,
  ],
  "8: cancel awaits the steps that run": [
    "execution.ts",
    "isStill = this.#attempts.underWay === 0",
    "isStill = true",
    /refunds while it charges/,
  ],
  "8: also remote ones": [
    "execution.ts",
    "isStill = this.#attempts.underWay === 0",
    "isStill = this.#attempts.underWay === this.#run.remote.size",
    /is cancelled while its step runs/,
  ],
  "9: retry reopens only failures that nothing has handled": [
    "retry.ts",
    "if (row.isRetriable) {",
    "if (true) {",
    /was provisioned after its refund/,
  ],
  "9: also if a step rests on them from a later turn": [
    "failures.ts",
    "this.#current = this.#current.concat(parked);",
    "",
    /was provisioned after its refund/,
  ],
  "10: a draining server starts no step": [
    "attempts.ts",
    " && !this.#run.isLeaving()",
    "",
    /began during a drain/,
  ],
  "11: a run fails if it awaits something that is not a step": [
    "execution.ts",
    "this.#fail(ONLY_STEPS);",
    'return { name: "suspend", until };',
    /stray has not ended/,
  ],
  "11: a run fails after it has lost ten servers": [
    "loss_counter.ts",
    "count >= MAX_LOSSES",
    "false",
    /poison.* has not ended/,
  ],
  "11: the runs of a crashed server resume at different times": [
    "loss_counter.ts",
    "pause = count < FREE_LOSSES",
    "pause = true",
    /(?<!poison) is listed as failed.*lost 10 servers/,
  ],
  "12: the alarm of a run has its state": [
    "runner.ts",
    "this.#run.plan(state, now + keep);",
    'this.#run.plan("done", now + keep);',
    /is listed as undefined/,
  ],
  "14: the function does not learn of a lost result": [
    "invocation.ts",
    "if (row.isLost) return this.#lose(row.error);",
    "",
    /takes its charge for failed/,
  ],
  "17: an owner waits for remote steps": [
    "attempts.ts",
    "this.#run.remote.has(call.key)",
    "false",
    /was repeated although/,
  ],
  "17: until their process has exited": [
    "remote_steps.ts",
    "processes.hasExited(executor.process)",
    "false",
    /waits for a process that has exited/,
  ],
  "17: or its lease is over": [
    "remote_steps.ts",
    "lease.check(clock.now())",
    "true",
    /waits beyond a lease/,
  ],
  "18: an executor reports the ends that are not committed": [
    "own_steps.ts",
    "await this.#committed()",
    "true",
    /was repeated although/,
  ],
  "18: and the attempts that it has not started": [
    "attempts.ts",
    "else this.#giveBack(call, attempt);",
    "",
    /has not ended|has timed out/,
    "runPauses",
  ],
  "18: before it exits": [
    "reporter.ts",
    "scope.hold(this.#reportAll())",
    "this.#reportAll()",
    /was repeated although/,
  ],
  "19: cancel reaches a remote step": [
    "runner.ts",
    'this.#run.head?.isCancelled ? "cancel" : "continue"',
    '"continue"',
    /has missed its cancel/,
  ],
  "20: a report names the step that follows": [
    "remote_steps.ts",
    "run.setRow(...next);",
    "",
    /welcome .* has two keys/,
  ],
  "43: a cancel lasts": [
    "execution.ts",
    "(this.#run.isCancelled() || isClosing)",
    "(this.#run.isCancelled() && !this.#invocation.cancels || isClosing)",
    /outlives its cancel/,
    "runShortKinds",
  ],
  "43: also if a failure has overtaken it": [
    "retry.ts",
    "    owes: undefined,\n",
    "    owes: undefined,\n    isCancelled: undefined,\n",
    /outlives its (retry|cancel)/,
    "runShortKinds",
  ],
  "43: a run that returns after it is cancelled": [
    "execution.ts",
    'isOver ? { state: "cancelled" } : outcome',
    "outcome",
    /campaign 0 is listed as done/,
    "runShortKinds",
  ],
  "44: a loop that catches each cancel is stopped": [
    "execution.ts",
    "this.#checkCancels();",
    ";",
    /endless was not stopped/,
    "runShortKinds",
  ],
  "45: Promise is restored after the turns": [
    "turns.ts",
    "restoreMethods();",
    "",
    /sees another Promise/,
    "runShortKinds",
  ],
  "45: the loser of step.race leaves its message": [
    "races.ts",
    "this.#enter(promises, DECIDING.race)",
    "promises",
    /reminder 0 (has not ended|is listed as failed)/,
    "runShortKinds",
  ],
  "46: a swallowed message fails the run": [
    "execution.ts",
    "mayWait ? this.#invocation.swallowed.next() : undefined",
    "undefined",
    /swallower has lost its message/,
    "runShortKinds",
  ],
  "47: a wrong use of step fails the run": [
    "invocation.ts",
    "this.#misused(error);",
    "return Promise.reject(error);",
    /misuse is listed as done/,
    "runShortKinds",
  ],
  "49: each replay gets the same time": [
    "invocation.ts",
    "this.#values.now()",
    "this.#context.scope.wallClock()",
    /its stamp/,
    "runShortKinds",
  ],
  "49: and the same random numbers": [
    "invocation.ts",
    "this.#values.random()",
    "this.#context.scope.random()",
    /its stamp/,
    "runShortKinds",
  ],
  "50: a second start needs the same input": [
    "values.ts",
    "isSameData(one, other)",
    "true",
    /causes no RunConflictError/,
    "runShortKinds",
  ],
  "51: a message needs a run": [
    "client.ts",
    "options.early !== true",
    "false",
    /causes no WorkflowError/,
    "runShortKinds",
  ],
};

for (
  const [rule, [file, code, fault, expected, script]] of Object.entries(RULES)
) {
  const folder = "devts/workflows/";
  Deno.test(mutantTest(
    `the simulation finds a fault in rule ${rule}`,
    { file, code, fault, folder },
    ["workflow.ts"],
    async (mutant) => {
      // It is a copy of that module.
      const create = mutant.workflowWith as typeof workflowWith;
      const found: string[] = [];
      // A fault can also have other symptoms.
      while (found.length < SEARCH && !expected.test(found.at(-1) ?? "")) {
        found.push(
          await simulate(create, found.length + 1, script).then(
            () => "",
            String,
          ),
        );
      }
      assertMatch(found.join("\n"), expected);
    },
  ));
}
