/**
 * The application whose data is in `testdata/checksums_1`. While 0.8.0 wrote that, work whose name has "declined" threw,
 * "flaky" threw once, and "slow" never returned.
 */
import { assert } from "@std/assert";
// @ts-types="@types/pg"
import type pg from "pg";
import { z } from "zod";
import { createNode, type Node } from "@devts/devts";
import {
  define,
  DefinedObject,
  type DefinedStep,
  type FailedJob,
  mount,
  type Publish,
} from "@devts/devts/define";
import { type Effects, type Jobs, jobs } from "@devts/devts/jobs";
import { KeyedObject, type Objects, objects } from "@devts/devts/objects";
import { sessions } from "@devts/devts/sessions";
import type { Storage } from "@devts/devts/storage";
import { type Topic, topic } from "@devts/devts/topics";
import {
  type Step,
  type StepOptions,
  type Workflow,
  workflow,
} from "@devts/devts/workflows";
import { CENTURY } from "./_stored.ts";

/** A wait that had not ended when the data was copied, and that is over by now, in ms. */
const NAP = 60_000;
export const VOTERS = ["app-0", "app-1", "app-2"];
/** Each family has the same features and work. `plain` is `node.use`, and `-safe` had the safe settings of 0.8.0. */
const FAMILIES = ["plain", "defined", "plain-safe", "defined-safe"] as const;
export type Family = typeof FAMILIES[number];

/** What the handlers of a family, or of the further queues, have done on all servers of a cluster. */
class Trace {
  /** Each call of a handler, and `sql …` for each call of the function of `once`. */
  readonly calls: string[] = [];
  /** The calls that have returned, and so have published an entry for the ledger. */
  readonly effects: string[] = [];
  /** The idempotency keys of the calls that have used `once`. */
  readonly keys: Record<string, string> = {};
}

export interface Setting {
  /** Matches one second of the year, soon after the copy. */
  readonly cron: string;
  /** The database of `once`. */
  readonly db?: pg.Pool | undefined;
}

/** What the contexts of steps, jobs and consumers have in common. */
interface Context extends Pick<Effects, "once"> {
  readonly id?: string | undefined;
  readonly identity?: string;
  readonly publish: Effects["publish"] | Publish;
}

/** The steps of one run. Each is named as the work that it does, see `perform`. */
interface Kit {
  readonly step: Step & { race?(steps: object): Promise<unknown> };
  act(name: string, options?: StepOptions): Promise<string>;
  undo(name: string): Promise<string>;
  job(name: string, options?: { delay?: number }): Promise<string>;
  shieldedJob(name: string, options?: { delay?: number }): Promise<string>;
  child(plan: Plan): Promise<unknown>;
  book(name: string): Promise<number>;
}
type Plan =
  | "waits"
  | "fails"
  | "undoes slowly"
  | "fails in a refund"
  | "fails in an undo";

/** Runs `work`. If that rejects, compensates and rethrows. */
async function saga<T>(
  work: () => Promise<T>,
  compensate: () => Promise<unknown>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    await compensate();
    throw error;
  }
}
/** Lets the wait for "go" lose. */
function loseRace({ step }: Kit): Promise<unknown> {
  const steps = { go: step.waitFor("go"), late: step.sleep("moment", 1) };
  return step.race ? step.race(steps) : Promise.race(Object.values(steps));
}
const firstError = (ends: PromiseSettledResult<unknown>[]) =>
  ends.find((end) => end.status === "rejected")?.reason;
const shipAfterGo = async (
  { step, act }: Kit,
) => (await step.waitFor("go"), await act("ship"));

/** The child runs. Each has begun with the step "pack". */
const PLANS: Record<Plan, (kit: Kit) => Promise<unknown>> = {
  waits: (kit: Kit) => saga(() => shipAfterGo(kit), () => kit.undo("unpack")),
  fails: async (
    { job, act }: Kit,
  ) => (await job("declined"), await act("ship")),
  "undoes slowly": (kit: Kit) =>
    saga(
      () => shipAfterGo(kit),
      async () => (await kit.step.shielded.waitFor("undo"), kit.undo("unpack")),
    ),
  "fails in a refund": (kit: Kit) =>
    saga(() => shipAfterGo(kit), () => kit.shieldedJob("declined refund")),
  "fails in an undo": (kit: Kit) =>
    saga(() => shipAfterGo(kit), () => kit.undo("declined undo")),
};

/** The runs, by their ids. Each has begun with the step "begin". */
const PLOTS = {
  async sleeping({ step, act }: Kit) {
    const [, message] = await Promise.all([
      step.sleep("nap", NAP),
      step.waitFor("never", { timeout: NAP }),
    ]);
    return [message, await act("after")];
  },
  dormant: ({ step, act, undo }: Kit) =>
    saga(
      async () => (await step.sleep("years", CENTURY / 2), act("after")),
      () => undo("undo"),
    ),
  async waiting({ step, act }: Kit) {
    const messages = [
      await step.waitFor("go", { timeout: CENTURY / 2 }),
      await step.waitFor("note"),
      await step.waitFor("note"),
    ];
    return [...messages.map((message) => message?.data), await act("after")];
  },
  "waiting-twice": async ({ step }: Kit) =>
    (await Promise.all([step.waitFor("go"), step.waitFor("go")])).map((
      message,
    ) => message?.data).sort(),
  backoff: ({ act }: Kit) => act("declined", { attempts: 2, backoff: NAP }),
  interrupted: ({ act }: Kit) => act("billed slow"),

  all: ({ step, act, book, job, child }: Kit) =>
    Promise.all([
      act("own"),
      book("booked"),
      job("quick"),
      job("delayed", { delay: NAP }),
      child("waits"),
      step.waitFor("go").then((message) => message?.data),
    ]),
  "all-failed": ({ shieldedJob, child }: Kit) =>
    Promise.all([shieldedJob("declined"), child("waits")]),
  async "all-caught"({ step, job, child, undo }: Kit) {
    const end = await Promise.all([job("declined"), child("waits")]).catch(() =>
      undo("undo")
    );
    return (await step.waitFor("go"), end);
  },

  raced: async (
    kit: Kit,
  ) => (await loseRace(kit),
    await kit.act("remind"),
    (await kit.step.waitFor("go"))?.data),
  "raced-kept": async (
    kit: Kit,
  ) => (await loseRace(kit),
    await kit.step.waitFor("next"),
    (await kit.step.waitFor("go"))?.data),
  async outrun({ step, job, act }: Kit) {
    const first = await Promise.race([
      job("loser", { delay: CENTURY / 2 }),
      step.sleep("moment", 1).then(() => "late"),
    ]);
    return (await step.waitFor("go"), [first, await act("after")]);
  },

  "cancel-undoing": (kit: Kit) =>
    saga(
      () => shipAfterGo(kit),
      async () => (await kit.undo("undo"),
        await kit.step.shielded.waitFor("undo"),
        kit.undo("refund")),
    ),
  "cancel-child": ({ child, act, undo }: Kit) =>
    saga(
      async () => (await child("undoes slowly"), act("after")),
      () => undo("refund"),
    ),
  "cancel-step": ({ act, undo }: Kit) =>
    saga(
      async () => (await act("silent slow"), act("after")),
      () => undo("refund"),
    ),
  "cancel-job": ({ step, job, act, undo }: Kit) =>
    saga(
      async () => (await job("slow"), act("after")),
      async () => (await step.shielded.waitFor("undo"), undo("refund")),
    ),
  "cancel-shielded": ({ shieldedJob, act, undo }: Kit) =>
    saga(
      async () => (await shieldedJob("charge", { delay: NAP }), act("after")),
      () => undo("refund"),
    ),
  // Under `workflow()`, its compensation has begun without a shield.
  "cancel-lax": (kit: Kit) =>
    saga(() => shipAfterGo(kit), async () => {
      const { undo, shieldedJob: job } = kit;
      return (await undo("undo"),
        await job("refund", { delay: NAP }),
        undo("notify"));
    }),
  "cancel-failed": (kit: Kit) =>
    saga(() => shipAfterGo(kit), () => kit.undo("declined refund")),

  failed: async ({ child, act }: Kit) => [
    await child("fails"),
    await act("after"),
  ],
  pending: async ({ step, job, child }: Kit) =>
    (await Promise.allSettled([
      job("declined"),
      child("fails"),
      step.waitFor("go"),
    ])).map(({ status }) => status),
  async handled({ step, job, child, undo }: Kit) {
    const errors = [
      await job("declined").catch(({ message }) => message),
      await child("fails").catch(({ message }) => message),
    ];
    await undo("refund");
    return (await step.waitFor("go"), errors);
  },
  async orphaned({ job, child }: Kit) {
    throw firstError(
      await Promise.allSettled([job("declined"), child("fails")]),
    );
  },
  async withdrawn({ step, job, child }: Kit) {
    throw firstError(
      await Promise.allSettled([
        job("declined"),
        child("fails"),
        step.waitFor("never"),
      ]),
    );
  },
  "withdrawn-refund": ({ child, act, undo }: Kit) =>
    saga(
      async () => (await child("fails in a refund"), act("after")),
      () => undo("refund"),
    ),
  "withdrawn-undo": ({ child, act, undo }: Kit) =>
    saga(
      async () => (await child("fails in an undo"), act("after")),
      () => undo("refund"),
    ),
  retried: ({ job }: Kit) => job("flaky slow"),
  repaired: ({ job }: Kit) => job("flaky"),
  async "repaired-early"({ step, job }: Kit) {
    const [end] = await Promise.allSettled([job("flaky"), step.waitFor("go")]);
    if (end.status === "rejected") throw end.reason;
    return end.value;
  },
};
export type Plot = keyof typeof PLOTS;

class PlainLedger extends KeyedObject {
  add(entry: string): number {
    this.store.append("entry/", entry);
    return entry.length;
  }
  entries(): string[] {
    return this.store.list<string>("entry/");
  }
}
class DefinedLedger extends DefinedObject {
  add(entry: string): number {
    this.store.append("entry/", entry);
    return entry.length;
  }
  entries(): string[] {
    return this.store.list<string>("entry/");
  }
}

const KEPT = { attempts: 1, keep: CENTURY, keepFailed: CENTURY };

function addFamily(node: Node, family: Family, { db }: Setting, trace: Trace) {
  const isDefined = family.startsWith("defined");
  const named = (name: string): string => `${family}-${name}`;
  const ledger = define.objects(named("ledger"), DefinedLedger);

  /** Is each step, job and consumer. If `what` has the word "billed", it writes SQL; with "silent", it publishes nothing. */
  async function perform(what: string, context: Context): Promise<string> {
    const has = (word: string): boolean => what.split(/[/ ]/).includes(word);
    trace.calls.push(what);
    if (has("billed")) trace.keys[what] = context.identity ?? context.id ?? "";
    if (has("billed") && db) {
      const stored = await context.once(db, async (tx) => {
        trace.calls.push(`sql ${what}`);
        const insert = "insert into fees values ($1, $2) returning what";
        return (await tx.query(insert, [family, what])).rows[0];
      });
      if (stored.what !== what) {
        throw new Error(`${what} has got the receipt of ${stored.what}`);
      }
    }
    if (!has("silent")) {
      trace.effects.push(what);
      // The family decides which of the two it is.
      if (isDefined) (context.publish as Publish)(ledger.at("all")).add(what);
      else {
        (context.publish as Effects["publish"])(
          to.ledger.get("all"),
          "add",
          what,
        );
      }
    }
    return `did ${what}`;
  }

  function kitOf(given: unknown, path: string): Kit {
    // A definition's `step` takes these calls too, with definitions as their targets.
    const step = given as Step;
    const work = (name: string) => (context: Context) =>
      perform(`${path}/${name}`, context);
    return {
      step,
      act: (name, options = {}) => step.do(name, options, work(name)),
      undo: (name) => step.shielded.do(name, work(name)),
      job: (name, options = {}) =>
        step.call(name, to.charges, `${path}/${name}`, options),
      shieldedJob: (name, options = {}) =>
        step.shielded.call(name, to.charges, `${path}/${name}`, options),
      child: (plan) => step.call("child", to.parcels, plan, { id: step.runId }),
      book: (name) =>
        isDefined
          ? (given as DefinedStep).call(name, ledger.at("methods")).add(name)
          : step.call(name, to.ledger.get("methods"), "add", name),
    };
  }
  async function parcel(
    step: { readonly runId: string },
    plan: Plan,
  ): Promise<unknown> {
    const kit = kitOf(step, `${step.runId}/child`);
    await kit.act("pack");
    return await PLANS[plan](kit);
  }
  async function order(step: unknown, plot: Plot): Promise<unknown> {
    const kit = kitOf(step, plot);
    await kit.act("begin");
    return await PLOTS[plot](kit);
  }

  function usePlain(): Handles {
    const sales = node.use(named("sales"), topic<string>({ maxAge: Infinity }));
    const charges = node.use(named("charges"), jobs<string, string>(KEPT));
    const mails = node.use(named("mails"), jobs<string, string>(KEPT));
    for (const one of [charges, mails]) one.work(perform, { concurrency: 10 });
    sales.consume("billing", perform, { attempts: 1 });
    return {
      ledger: node.use(named("ledger"), objects(PlainLedger)),
      charges,
      mails,
      parcels: node.use(named("parcels"), workflow(parcel, KEPT)),
      orders: node.use(named("orders"), workflow(order, KEPT)),
      sales,
      billing: sales.consumer("billing"),
    };
  }
  function defineAll(): object {
    const sales = define.topic<string>(named("sales"), { maxAge: Infinity });
    return {
      ledger,
      charges: define.jobs(named("charges"), perform, KEPT),
      mails: define.jobs(named("mails"), perform, KEPT),
      parcels: define.workflow(named("parcels"), parcel, KEPT),
      orders: define.workflow(named("orders"), order, KEPT),
      sales,
      billing: define.consumer("billing", () => sales, perform, {
        attempts: 1,
      }),
    };
  }
  // Definitions and their handles have all methods that the steps and the test use.
  const to = isDefined ? defineAll() as Handles : usePlain();
  return isDefined ? mount(node, to as object) as Handles : to;
}

/** The features of a family. */
interface Handles {
  readonly ledger: Objects<PlainLedger>;
  readonly charges: Jobs<string, string>;
  readonly mails: Jobs<string, string>;
  readonly parcels: Workflow<Plan, unknown>;
  readonly orders: Workflow<Plot, unknown>;
  readonly sales: Topic<string>;
  readonly billing: ReturnType<Topic<string>["consumer"]>;
}

function addQueues(node: Node, { cron }: Setting, { calls }: Trace) {
  const running = new Set<string>();
  const reports = define.jobs(
    "reports",
    async (name: string, { group = "" }) => {
      calls.push(
        running.has(group)
          ? `report ${name} beside another of its group`
          : `report ${name}`,
      );
      running.add(group);
      await new Promise((resolve) => setTimeout(resolve, 50));
      running.delete(group);
    },
    { ...KEPT, perGroup: 1, ratePerGroup: { limit: 5, window: CENTURY } },
  );

  // It was paused, and had room for one job. So the others are in the outbox of `imports`.
  const cleanup = define.jobs(
    "cleanup",
    ({ id, data, error }: FailedJob<string>) =>
      void calls.push(`cleanup ${id} ${data} ${error}`),
    KEPT,
  );
  const imports = define.jobs(
    "imports",
    (file: string) => void calls.push(`import ${file}`),
    { ...KEPT, onFailed: () => cleanup },
  );

  // The default was "writing", and there was a further schedule "dropped".
  const schema = z.object({
    to: z.string().trim().min(1),
    by: z.string().default("reading"),
  });
  const invites = define.jobs(
    "invites",
    ({ to, by }, { group }) =>
      void calls.push(`invite ${to} by ${by} in ${group}`),
    {
      ...KEPT,
      schema,
      fair: true,
      schedules: {
        missed: { cron, group: "system", data: { to: " missed " } },
      },
    },
  );
  return mount(node, { reports, cleanup, imports, invites });
}

/** Starts one server for each storage, and resolves to the handles of the first. Several servers are voters. */
export async function start(
  storages: readonly Storage[],
  setting: Setting,
  stack: AsyncDisposableStack,
) {
  const traces = FAMILIES.map((name) => [name, new Trace()] as const);
  const trace = new Trace();
  const servers = storages.map((storage, at) => {
    const node = createNode({
      cluster: "compat",
      logLevel: "none",
      storage,
      ...storages.length > 1 && { id: `app-${at}`, voters: VOTERS },
    });
    return {
      node,
      families: traces.map(([name, trace]) => ({
        name,
        trace,
        ...addFamily(node, name, setting, trace),
      })),
      queues: {
        trace,
        ...addQueues(node, setting, trace),
        logins: node.use("sessions", sessions()),
      },
    };
  });
  stack.defer(async () =>
    void await Promise.all(servers.map(({ node }) => node.close()))
  );
  const join = await Promise.all(
    servers.map(({ node }) => node.listen("tcp://127.0.0.1:0")),
  );
  await Promise.all(servers.map(({ node }) => node.start({ join })));
  assert(servers[0]);
  return servers[0];
}
export type Cluster = Awaited<ReturnType<typeof start>>;
