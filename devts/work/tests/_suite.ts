/** The promises that jobs, consumers, steps and alarms share. A new fault of one of them gets its test here first. */
import {
  assert,
  assertEquals,
  assertLess,
  assertMatch,
  assertRejects,
} from "@std/assert";
import {
  type Mutant,
  mutantTest,
  type Mutation,
} from "../../../tests/harness/_mutant.ts";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { MemoryFile } from "../../backup/_memory_file.ts";
import { backupWith } from "../../backup/backup.ts";
import { unfreeze } from "../../backup/freeze.ts";
import { PermanentError, RetryLater } from "../attempts/errors.ts";
import { type Feature, type Handler, World } from "./_world.ts";

const MINUTE = 60_000;
const HEALTHY = Array.from({ length: 9 }, (_, i) => `healthy ${i}`);

/** Starts a world in which the item "poison" crashes the server. The others take a time in ms. A consumer would give no message up without `attempts`. */
async function poisoned(
  feature: Feature,
  time: number,
): Promise<[World, Set<string>]> {
  const done = new Set<string>();
  const world = await World.start(feature, (world) => async (item) => {
    await world.sleep(item === "poison" ? 100 : item === "late" ? 10 : time);
    if (item === "poison") await world.crash();
    done.add(item);
  }, { attempts: 10 });
  return [world, done];
}

/** Returns a handler that throws some errors, one for each call, and then succeeds. */
function throwing(...errors: Error[]): () => Handler {
  return () => () => {
    const error = errors.shift();
    if (error) throw error;
  };
}

function workerOf(world: World, handler: Handler): AsyncDisposable {
  const worker = world.server.handle.work?.(handler);
  assert(worker, "the feature has no workers");
  return worker;
}

function dispose(worker: AsyncDisposable): Promise<void> {
  return Promise.resolve(worker[Symbol.asyncDispose]());
}

const PROMISES = {
  // -- Crashes --

  async "an item that crashes its process lets the others finish"(feature) {
    const [world, done] = await poisoned(feature, 600);
    await world.submit("poison", ...HEALTHY);
    await world.clock.passUntil(
      () => done.size === HEALTHY.length,
      10 * MINUTE,
    );
    assertLess(world.crashes, 10);
  },

  async "its process stays up for longer and longer"(feature) {
    const [world] = await poisoned(feature, 0);
    await world.submit("poison");
    await world.clock.passUntil(() => world.crashes === 10, 360 * MINUTE);
    const pauses = pausesOf(world);
    assertLess(
      Math.max(...pauses.slice(0, 2)) + 5,
      Math.max(...pauses.slice(2)),
    );
  },

  async "it fails alone, after ten crashes"(feature) {
    const [world, done] = await poisoned(feature, 600);
    await world.submit("poison", ...HEALTHY);
    assertEquals(await world.finish(), ["poison"]);
    assertEquals([world.crashes, done.size], [10, HEALTHY.length]);
    assertEquals(world.failures.map(({ isLast }) => isLast), [true]);
  },

  async "an item that takes minutes survives it, too"(feature) {
    const [world] = await poisoned(feature, 5 * MINUTE);
    await world.submit("slow", "poison");
    assertEquals(await world.finish(), ["poison"]);
  },

  async "so does an item of another feature in that process"(feature) {
    const both: Feature = (node, options, rules, handler) => {
      const [one, other] = ["one", "other"].map((name) =>
        feature(node, options, rules, handler, name)
      );
      assert(one && other);
      return {
        ...one,
        ready: Promise.all([one.ready, other.ready]),
        submit: (item) => (item === "poison" ? one : other).submit(item),
        isIdle: async () => await one.isIdle() && await other.isIdle(),
        failed: async () => [...await one.failed(), ...await other.failed()],
      };
    };
    const [world] = await poisoned(both, 20_000);
    await world.submit("slow", "poison");
    assertEquals(await world.finish(), ["poison"]);
  },

  async "a worker keeps suspects apart for a lease, and for longer after each crash"(
    feature,
  ) {
    const [world] = await poisoned(feature, 60 * MINUTE);
    await world.submit("one", "other");
    const gaps: number[] = [];
    for (let calls = 2; calls <= 8; calls += 2) {
      await world.clock.passUntil(
        () => world.calls.length === calls,
        5 * MINUTE,
      );
      gaps.push(Math.round(Number(pausesOf(world).at(-1)) / 10) * 10);
      world.crash();
    }
    assertEquals(gaps, [0, 0, 30, 60]);
  },

  async "items that were there at two crashes block no later one"(feature) {
    const [world, done] = await poisoned(feature, 20_000);
    await world.submit(...HEALTHY);
    for (const calls of [HEALTHY.length, 2 * HEALTHY.length]) {
      await world.clock.passUntil(
        () => world.calls.length === calls,
        2 * MINUTE,
      );
      world.crash();
    }
    await world.clock.passUntil(
      () => world.calls.length > 2 * HEALTHY.length,
      2 * MINUTE,
    );
    await world.submit("late");
    await world.clock.pass(500);
    assertEquals([...done], ["late"]);
    assertEquals(await world.finish(), []);
  },

  // -- Shutdowns --

  async "a handler whose signal a shutdown has aborted runs again, whatever it returns"(
    feature,
  ) {
    for (const part of [undefined, "a part"]) {
      const world = await World.start(
        feature,
        (world) => async (_, { signal }) => {
          await world.sleep(10_000, signal);
          return part;
        },
      );
      await world.submit("answer");
      await world.clock.passUntil(() => world.calls.length === 1);
      await world.deploy();
      assertEquals(await world.finish(), []);
      assertEquals(world.calls.length, 2);
    }
  },

  async "a drain waits for a handler, which then does not run again"(feature) {
    const world = await World.start(feature, (world) => () => world.sleep(500));
    await world.submit("mail");
    await world.clock.passUntil(() => world.calls.length === 1);
    await world.deploy();
    assertEquals(await world.finish(), []);
    assertEquals([world.calls.length, world.repeats], [1, []]);
  },

  async "no handler starts during a freeze"(feature) {
    const world = await World.start(feature, throwing(new RetryLater(500)));
    const { clock, server: { node } } = world;
    await world.submit("mail");
    await clock.passUntil(() => world.calls.length === 1);
    await clock.settle(
      backupWith(new MemoryFile(), node, "file", { freeze: true }),
    );
    await clock.pass(MINUTE);
    assertEquals(world.calls.length, 1);
    await clock.settle(unfreeze(node));
    assertEquals(await world.finish(), []);
    assertEquals(world.calls.length, 2);
  },

  async "a drain does not wait for the end of a freeze"(feature) {
    const world = await World.start(
      feature,
      (world) => () => world.sleep(3_000),
    );
    const { clock, server: { node } } = world;
    await world.submit("mail");
    await clock.passUntil(() => world.calls.length === 1);
    await clock.settle(
      backupWith(new MemoryFile(), node, "file", { freeze: true }),
    );
    await clock.pass(4_000);
    assert(await clock.settle(node.drain(), 1_000));
    await world.deploy();
    await clock.settle(unfreeze(world.server.node));
    assertEquals(await world.finish(), []);
  },

  // -- Repeats --

  async "isRepeated tells of a crash"(feature) {
    const world = await World.start(
      feature,
      (world) => () => world.crashes === 0 ? world.crash() : null,
    );
    world.server.handle.submit("charge").catch(() => {});
    await world.finish();
    assertEquals(repeatsOf(world), [[1, false], [1, true]]);
  },

  async "isRepeated tells of a shutdown, also if the handler ignores its signal"(
    feature,
  ) {
    for (const isIgnored of [false, true]) {
      const world = await World.start(
        feature,
        (world) => (_, context) =>
          world.sleep(10_000, isIgnored ? undefined : context.signal),
      );
      await world.submit("charge");
      await world.clock.passUntil(() => world.calls.length === 1);
      await world.deploy();
      await world.finish();
      assertEquals(repeatsOf(world), [[1, false], [1, true]]);
    }
  },

  async "isRepeated tells of a retry by hand"(feature) {
    const world = await World.start(
      feature,
      throwing(new PermanentError("no card")),
    );
    await world.submit("charge");
    await world.finish();
    await world.clock.settle(world.server.handle.retry("charge"));
    await world.clock.passUntil(() => world.calls.length === 2);
    assertEquals(repeatsOf(world), [[1, false], [1, true]]);
  },

  async "isRepeated is false for an item that has only waited through a deploy"(
    feature,
  ) {
    const world = await World.start(feature, (world) => () => world.sleep(2));
    const items = Array.from({ length: 500 }, (_, i) => `item ${i}`);
    await world.submit(...items);
    await world.clock.passUntil(() => world.calls.length > 100);
    await world.deploy();
    await world.finish();
    assertEquals(world.calls.length, items.length);
    assertEquals(world.calls.filter(({ isRepeated }) => isRepeated), []);
  },

  async "a repeat after a shutdown is logged and counted once"(feature) {
    for (const isIgnored of [false, true]) {
      const world = await World.start(
        feature,
        (world) => (_, context) =>
          world.sleep(10_000, isIgnored ? undefined : context.signal),
      );
      await world.submit("charge");
      await world.clock.passUntil(() => world.calls.length === 1);
      await world.deploy();
      await world.finish();
      assertEquals(world.repeats, ["shutdown"]);
      assertMatch(
        world.loggedRepeats.join("\n"),
        /^.+ its server shut down.+$/,
      );
    }
  },

  async "so is one after a crash"(feature) {
    const world = await World.start(
      feature,
      (world) => () => world.crashes === 0 ? world.crash() : null,
    );
    world.server.handle.submit("charge").catch(() => {});
    await world.finish();
    assertEquals(world.repeats, ["exit"]);
    assertMatch(world.loggedRepeats.join("\n"), /^.+ its process has exited$/);
  },

  async "of many repeats, all are counted, and few are logged"(feature) {
    const world = await World.start(
      feature,
      (world) => () => world.sleep(10_000),
    );
    await world.submit(...HEALTHY);
    await world.clock.passUntil(() => world.calls.length === HEALTHY.length);
    await world.deploy();
    await world.finish();
    assertEquals(world.repeats.length, world.calls.length - HEALTHY.length);
    assertEquals([world.repeats.length, world.loggedRepeats.length], [9, 5]);
  },

  // -- Errors --

  async "a handler that throws is retried after a pause"(feature) {
    const world = await World.start(
      feature,
      throwing(new Error("a"), new Error("b")),
      { backoff: 1_000, backoffJitter: 0 },
    );
    await world.submit("mail");
    assertEquals(await world.finish(), []);
    assertEquals(pausesOf(world), [1, 2]);
  },

  async "an item fails after its attempts"(feature) {
    const errors = ["a", "b", "c"].map((text) => new Error(text));
    const world = await World.start(feature, throwing(...errors), {
      attempts: 2,
    });
    await world.submit("mail");
    assertEquals(await world.finish(), ["mail"]);
    assertEquals(repeatsOf(world), [[1, false], [2, true]]);
  },

  async "PermanentError fails it at once"(feature) {
    const world = await World.start(
      feature,
      throwing(new PermanentError("no such user")),
    );
    await world.submit("mail");
    assertEquals(await world.finish(), ["mail"]);
    assertEquals(world.calls.length, 1);
  },

  async "RetryLater postpones it, and is no attempt"(feature) {
    const world = await World.start(feature, throwing(new RetryLater(7_000)), {
      attempts: 1,
    });
    await world.submit("mail");
    assertEquals(await world.finish(), []);
    assertEquals(repeatsOf(world), [[1, false], [1, true]]);
    assertEquals(pausesOf(world), [7]);
  },

  async "runTimeout aborts the signal and fails the attempt, whatever the handler returns"(
    feature,
  ) {
    const reasons: unknown[] = [];
    const world = await World.start(
      feature,
      (world) => async (_, { signal }) => {
        await world.sleep(MINUTE, signal);
        reasons.push(signal.reason?.name);
        return "a part";
      },
      { runTimeout: 3_000, attempts: 2, backoff: 1 },
    );
    await world.submit("mail");
    assertEquals(await world.finish(), ["mail"]);
    assertEquals(
      [reasons, pausesOf(world)],
      [["TimeoutError", "TimeoutError"], [3]],
    );
  },

  async "a generator, whose body never runs, is no success"(feature) {
    const world = await World.start(
      feature,
      () => () => (async function* () {})(),
      { attempts: 1 },
    );
    await world.submit("mail");
    assertEquals(await world.finish(), ["mail"]);
    assertMatch(world.log.of("warn").join(), /has failed/);
  },

  // -- The event `failure` --

  async "each failed attempt is reported with its error, also if another callback fails"(
    feature,
  ) {
    const errors = [new Error("a"), new Error("b")];
    const world = await World.start(feature, throwing(...errors));
    const { node, handle } = world.server;
    node.onSystem("failure", ({ attempt }) => {
      if (attempt === 1) throw new Error("the tracker is down");
      return Promise.reject(new Error("the tracker is still down"));
    });
    await world.submit("mail");
    assertEquals(await world.finish(), []);
    assertEquals(
      world.failures.map(({ error: _, ...rest }) => rest),
      [1, 2].map(
        (attempt) => ({
          ...handle.reported,
          feature: "work",
          id: "mail",
          attempt,
          isLast: false,
        }),
      ),
    );
    assert(world.failures.every(({ error }, i) => error === errors[i]));
    assertEquals([world.calls.length, world.log.of("error").length], [3, 2]);
  },

  async "the last attempt is reported as such, however many items fail, and RetryLater is not"(
    feature,
  ) {
    const world = await World.start(
      feature,
      (world) => (item) => {
        const isFirst = world.callsOf(item).length === 1;
        throw isFirst ? new RetryLater(10) : new Error(item);
      },
      { attempts: 1 },
    );
    await world.submit(...HEALTHY);
    await world.finish();
    const { kind } = world.server.handle.reported;
    assertEquals(
      world.failures.filter((one) => one.kind === kind)
        .map(({ id, isLast }) => [id, isLast]).sort(),
      HEALTHY.map((id) => [id, true]),
    );
  },

  async "a shutdown that aborts a handler is not reported"(feature) {
    const world = await World.start(
      feature,
      (world) => async (_, { signal }) => {
        await world.sleep(10_000, signal);
        signal.throwIfAborted();
      },
    );
    await world.submit("mail");
    await world.clock.passUntil(() => world.calls.length === 1);
    await world.deploy();
    await world.finish();
    assertEquals(world.failures, []);
  },

  // -- Workers --

  async "a disposed worker finishes its handlers, and starts no others"(
    feature,
  ) {
    const world = await World.start(feature, () => null);
    const seen: string[] = [];
    const worker = workerOf(world, async (item) => {
      seen.push(`starts ${item}`);
      await world.sleep(3_000);
      seen.push(`ends ${item}`);
    });
    await world.submit("first");
    await world.clock.passUntil(() => seen.length === 1);
    const disposed = dispose(worker);
    await world.submit("second");
    await world.clock.settle(disposed);
    assertEquals(seen, ["starts first", "ends first"]);
    workerOf(world, (item) => void seen.push(item));
    await world.finish();
    assertEquals(seen.slice(2), ["second"]);
  },

  async "an idle worker ends without an owner"(feature) {
    const world = await World.start(feature, () => null);
    const { clock, server: { node } } = world;
    await clock.settle(
      backupWith(new MemoryFile(), node, "file", { freeze: true }),
    );
    const worker = workerOf(world, () => {});
    await clock.pass(1_000);
    await clock.settle(dispose(worker), 15_000);
  },

  async "a disposed worker is freed"(feature) {
    const world = await World.start(feature, () => null);
    const workOnce = async (): Promise<WeakRef<object>> => {
      const handler = (): void => {};
      const worker = workerOf(world, handler);
      await world.clock.pass(100);
      await world.clock.settle(dispose(worker));
      return new WeakRef(handler);
    };
    const handlers: WeakRef<object>[] = [];
    for (let i = 0; i < 20; i++) handlers.push(await workOnce());
    await world.clock.pass(MINUTE);
    await collectGarbage();
    // The engine may still refer to the last ones.
    assertLess(handlers.filter((one) => one.deref()).length, 3);
    assert(world.server);
  },

  async "a handler that awaits the disposal of its worker is named in the log"(
    feature,
  ) {
    const world = await World.start(feature, () => null);
    const worker: AsyncDisposable = workerOf(world, () => dispose(worker));
    await world.submit("stop");
    await world.clock.pass(MINUTE);
    assertMatch(
      world.log.of("warn").join(),
      /a disposed worker.* still waits for the handler of/,
    );
  },
} satisfies Record<string, (feature: Feature) => Promise<void>>;

/** Returns `attempt` and `isRepeated` of each call. */
function repeatsOf({ calls }: World): unknown[] {
  return calls.map(({ attempt, isRepeated }) => [attempt, isRepeated]);
}

/** Returns the times between the calls, in whole seconds. */
function pausesOf({ calls }: World): number[] {
  return calls.slice(1).map(({ at }, i) =>
    Math.round((at - Number(calls[i]?.at)) / 1_000)
  );
}

async function collectGarbage(): Promise<void> {
  setFlagsFromString("--expose-gc");
  // A weak reference keeps its target until the end of the task.
  await new Promise((resolve) => setTimeout(resolve));
  runInNewContext("gc")();
}

/** The name of a shared promise. */
export type PromiseName = keyof typeof PROMISES;

/** Options of {@linkcode testWork}. */
export interface WorkSubject {
  readonly feature: Feature;
  /** The promises that the feature does not make, by the reason. */
  readonly differs?: Readonly<Record<string, readonly PromiseName[]>>;
  readonly faults: readonly PlantedFault[];
}

/** A copy of a feature with a fault. */
export interface PlantedFault {
  /** The promise that must find it. */
  readonly name: PromiseName;
  readonly mutation: Mutation;
  readonly modules: readonly string[];
  featureOf(parts: Mutant): Feature;
}

/** Registers the tests of all promises for a feature. */
export function testWork(
  title: string,
  { feature, differs = {}, faults }: WorkSubject,
): void {
  const others: readonly string[] = Object.values(differs).flat();
  for (const [name, check] of Object.entries(PROMISES)) {
    if (!others.includes(name)) {
      Deno.test(`${title}: ${name}`, () => check(feature));
    }
  }
  for (const [i, { name, mutation, modules, featureOf }] of faults.entries()) {
    Deno.test(mutantTest(
      `${title}: planted fault ${i + 1} breaks "${name}"`,
      mutation,
      modules,
      async (parts) => {
        const broken = featureOf(parts);
        await assertRejects(() => PROMISES[name](broken));
      },
    ));
  }
}
