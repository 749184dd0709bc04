/** The methods of `Promise`, which a run replaces during its turns. */
import { assertEquals, assertRejects } from "@std/assert";
import type { Step } from "../mod.ts";
import { HOUR, Lab } from "./_lab.ts";

const FUNCTIONS: Readonly<Record<string, (step: Step) => unknown>> = {
  returns: (step) => Promise.all([step.do("a", () => {})]),
  throws(): never {
    throw new Error("no");
  },
  "passes no array": () => Promise.all(null as never),
  "leaves a rejection": (
    step,
  ) => (Promise.reject(new Error("no")), step.sleep("a", 1)),
  "awaits no step": () => new Promise(() => {}),
};

for (const [what, run] of Object.entries(FUNCTIONS)) {
  Deno.test(`Promise has its own methods after a function that ${what}`, async () => {
    const before = Object.getOwnPropertyDescriptors(Promise);
    await using lab = new Lab();
    const flow = await lab.deploy(run);
    const id = await flow.start();
    await lab.clock.advance(HOUR);
    assertEquals(typeof (await flow.get(id))?.ended, "number");
    assertEquals(Object.getOwnPropertyDescriptors(Promise), before);
  });
}

Deno.test("inside a step, Promise.all rejects at once", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step) =>
    step.do(
      "inside",
      () =>
        Promise.all([new Promise(() => {}), Promise.reject(new Error("no"))])
          .catch(String),
    )
  );
  assertEquals(await flow.result(await flow.start()), "Error: no");
});

function frozen(): Disposable {
  const set = (writable: boolean): void =>
    void Object.defineProperty(Promise, "any", { writable });
  set(false);
  return { [Symbol.dispose]: () => set(true) };
}

Deno.test("a server refuses a workflow if a method is frozen", async () => {
  await using lab = new Lab();
  using _frozen = frozen();
  await assertRejects(() => lab.deploy(() => {}), TypeError, "are frozen");
});

Deno.test("a run fails if a method is frozen later, and the others are restored", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step) => step.do("work", lab.effect("work")));
  const { all } = Promise;
  using _frozen = frozen();
  const id = await flow.start();
  await assertRejects(() => flow.result(id), Error, "are frozen");
  assertEquals([Promise.all, lab.seen], [all, []]);
});

Deno.test("a function handles a failure also if a library has replaced Promise since", async () => {
  const Native = Promise;
  Reflect.set(globalThis, "Promise", class<T> extends Native<T> {});
  using _restored = {
    [Symbol.dispose]: () => void Reflect.set(globalThis, "Promise", Native),
  };
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    try {
      await step.do("optional", () => Promise.reject(new Error("no")));
    } catch {
      return "skipped";
    }
  }, { attempts: 1 });
  assertEquals(await flow.result(await flow.start()), "skipped");
});
