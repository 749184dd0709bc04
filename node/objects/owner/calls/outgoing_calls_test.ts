/** Which commit a call waits for. */
import { assertEquals, assertRejects } from "@std/assert";
import { isSettled } from "../../../tests/_support.ts";
import { InterruptedError } from "../../api/errors.ts";
import { commitOfCaller, OutgoingCalls } from "./outgoing_calls.ts";

/** Returns an object with a running method, and changes whose commit the test decides. */
function start() {
  const { promise, resolve: settle } = Promise.withResolvers<boolean>();
  const scope = {};
  const calls = new OutgoingCalls({
    title: 'Account "ada"',
    isRunning: true,
    isWriting: true,
    committed: () => promise,
    committedUnlessCutOff: () => promise.then(() => {}),
  }, scope);
  /** Changes the object, awaits, and returns what a call would then wait for. */
  const transfer = async (): Promise<[Promise<void> | null]> => {
    await Promise.resolve();
    calls.changed();
    await new Promise((resolve) => setTimeout(resolve));
    return [commitOfCaller(scope)];
  };
  return { scope, calls, transfer, settle };
}

Deno.test("a call after an await waits for the commit of its method, and other calls do not", async () => {
  const { scope, calls, transfer, settle } = start();
  const [commit] = await calls.run(transfer, transfer);
  assertEquals(commitOfCaller(scope), null);
  assertEquals(await isSettled(Promise.resolve(commit)), false);
  settle(true);
  await commit;
});

Deno.test("a call after an await rejects if the changes of its method are lost", async () => {
  const { calls, transfer, settle } = start();
  const [commit] = await calls.run(transfer, transfer);
  settle(false);
  await assertRejects(
    async () => await commit,
    InterruptedError,
    "may be lost",
  );
});

Deno.test("a method that returns its first promise holds back all calls of its node, and later only its own", async () => {
  const { scope, calls, transfer, settle } = start();
  const method = {};
  calls.run(method, () => "at once");
  const [first] = await calls.run(method, transfer);
  assertEquals(await isSettled(Promise.resolve(first)), false);
  assertEquals(await isSettled(Promise.resolve(commitOfCaller(scope))), false);
  calls.returned();
  const [second] = await calls.run(method, transfer);
  settle(false);
  await assertRejects(async () => await second, InterruptedError);
});
