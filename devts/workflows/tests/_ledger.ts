/** The runs of the simulation, and the world outside that notes their effects and checks the rules. */
import type { Clock } from "@devts/routing";
import { PermanentError, type Step, type StepContext } from "../mod.ts";

/** The kinds of runs. The first part of an id names its kind. */
export const KINDS = [
  "chain",
  "race",
  "mail",
  "order",
  "cancel",
  "lost",
] as const;
/** Further kinds, for lasting cancels, races and stable values. */
export const SHORT_KINDS = [
  "campaign",
  "reminder",
  "stamp",
  "overtaken",
] as const;
/** The messages that each `mail` and `reminder` run gets. */
export const MESSAGES = [1, 2, 3];

const { race: NATIVE_RACE } = Promise;

/** Duration of a step that outlasts a change of owner, in ms. */
const LONG = 12_000;

/** A process that executes steps. */
export interface Server {
  readonly clock: Clock;
  /** `true` if its code has renamed a step. */
  readonly isChanged: boolean;
  /** `true` once it drains. */
  isDraining: boolean;
  /** Name of the last step that has ended on it. */
  lastEnded?: string;
  crash(): void;
}

/** An execution of a step. */
interface Effect {
  readonly server: Server;
  readonly key: string;
  readonly signal: AbortSignal;
  /** `null` while it runs; then `true` if its server was draining by then. */
  endedInDrain: boolean | null;
  /** `true` if its result may be lost, so that the step may run again. */
  isExcused: boolean;
}

export class Ledger {
  /** The rules that were broken. */
  readonly violations: string[] = [];
  /** `true` until the repair: refunds fail, and a result cannot be stored. */
  areRefundsDown = true;
  /** `true` while replays have code that inserts a step under a used name. */
  insertsMail = false;
  readonly #random: () => number;
  readonly #effects = new Map<string, Effect[]>();
  /** What steps have seen of the state of their functions. */
  readonly #facts = new Map<string, string>();
  /** The steps whose successors have begun. */
  readonly #completed = new Set<string>();
  /** The step of each idempotency key. */
  readonly #keys = new Map<string, string>();

  constructor(random: () => number) {
    this.#random = random;
  }

  /** Returns the executions of a step. */
  effectsOf(run: string, step: string): readonly Effect[] {
    return this.#effects.get(`${run} ${step}`) ?? [];
  }

  /** Allows the steps so far of a server to run again: it has crashed, or is silent for longer than its lease. */
  excuse(server: Server): void {
    for (const effect of [...this.#effects.values()].flat()) {
      effect.isExcused ||= effect.server === server;
    }
  }

  check(holds: boolean, violation: string): void {
    if (!holds) this.violations.push(violation);
  }

  /** Returns the function of the workflow on a server. Its input is the id of its run. */
  codeOn(
    server: Server,
  ): (step: Step, id: string) => Promise<unknown> {
    return (step, id) => {
      const work: Work = (name, { after, ...more } = {}) => (context) => {
        if (after) this.#follows(server, id, after, name);
        return this.#work(server, id, name, context, more);
      };
      const run = { step, id, work, ledger: this, server };
      return PROGRAMS[id.split(" ")[0] ?? ""]?.(run) ?? Promise.resolve();
    };
  }

  /** Checks that all executions of a run agree on something. */
  agree(run: string, name: string, value: unknown): void {
    const [key, text] = [`${run} ${name}`, JSON.stringify(value)];
    const before = this.#facts.get(key) ?? text;
    this.check(before === text, `${key} was ${before}, and is ${text}`);
    this.#facts.set(key, before);
  }

  /** Checks a step against the one whose result it rests on. */
  #follows(server: Server, run: string, before: string, name: string): void {
    this.#completed.add(`${run} ${before}`);
    const ended = this.effectsOf(run, before)
      .filter((effect) => effect.server === server && !effect.signal.aborted);
    this.check(
      !ended.at(-1)?.endedInDrain,
      `${run} ${name} began during a drain`,
    );
  }

  async #work(
    server: Server,
    run: string,
    name: string,
    { id: key, signal }: StepContext,
    { sees, fails = false, time = 600 * this.#random() }: Omit<
      WorkOptions,
      "after"
    >,
  ): Promise<number> {
    const title = `${run} ${name}`;
    const earlier = this.effectsOf(run, name);
    this.check(
      (this.#keys.get(key) ?? title) === title,
      `${title} has the key of another`,
    );
    this.check((earlier[0]?.key ?? key) === key, `${title} has two keys`);
    this.#keys.set(key, title);
    this.check(
      !this.#completed.has(title),
      `${title} was repeated after it had completed`,
    );
    this.check(
      earlier.at(-1)?.isExcused !== false,
      `${title} was repeated although its server was not lost`,
    );
    if (sees !== undefined) this.agree(run, `what ${name} sees`, sees);
    const effect: Effect = {
      server,
      key,
      signal,
      endedInDrain: null,
      isExcused: fails,
    };
    this.#effects.set(title, [...earlier, effect]);
    await new Promise<void>((resolve) => server.clock.after(time, resolve));
    effect.endedInDrain = server.isDraining;
    server.lastEnded = name;
    // Each execution has another result, so a repeated one shows in its successors.
    return this.#random();
  }
}

interface WorkOptions {
  /** The step before this one. */
  readonly after?: string;
  /** State of the function, on which all executions of this step must agree. */
  readonly sees?: unknown;
  /** `true` if the step may fail afterwards. */
  readonly fails?: boolean;
  /** Its duration, in ms. */
  readonly time?: number;
}

/** Returns the function of a step. `name` is unique in the run. */
type Work = (
  name: string,
  options?: WorkOptions,
) => (context: StepContext) => Promise<number>;

interface Program {
  readonly step: Step;
  readonly id: string;
  readonly work: Work;
  readonly ledger: Ledger;
  readonly server: Server;
}

const PROGRAMS: Readonly<Record<string, (run: Program) => Promise<unknown>>> = {
  /** A charge that a deploy renames, and a loop with one name. */
  async chain({ step, id, work, ledger, server }) {
    const name = server.isChanged ? "bill" : "charge";
    // New runs keep the old name, so that a rollback frees them all.
    const isOld = ledger.effectsOf(id, "charge").length > 0;
    let last = await step.do(isOld ? name : "charge", work("charge"));
    for (let n = 1; n <= 12; n++) {
      const options = { after: n > 1 ? `link ${n - 1}` : "charge", sees: last };
      last = await step.do("link", work(`link ${n}`, options));
      if (n % 4 > 0) continue;
      try {
        await step.sleep("rest", 3_000);
      } catch {
        ledger.check(false, `${id} has caught its suspension`);
      }
    }
    ledger.check(
      ledger.effectsOf(id, "link 12").length > 0,
      `${id} was cut short`,
    );
  },

  /** Races, parallel loops, and values and errors that change when they are stored. */
  async race({ step, id, work, ledger }) {
    const ends: string[] = [];
    await Promise.all(["a", "b", "c"].map(async (branch) => {
      for (const n of [1, 2]) {
        await step.do("part", work(`${branch}${n}`));
        ends.push(branch);
      }
    }));
    const value = await step.do("value", () => ({ gone: undefined }));
    const error = await step.do("error", { attempts: 1 }, () => {
      throw new RangeError("no");
    }).catch((error: unknown) => error);
    const sees = [ends, Object.keys(value), error instanceof RangeError];
    for (const n of [1, 2, 3]) {
      await step.do("check", (context) => {
        ledger.agree(id, "its state", sees);
        return work(`check ${n}`)(context);
      });
      await step.sleep("rest", 4_000);
    }
  },

  /** Returns its messages. */
  async mail({ step }) {
    const all: unknown[] = [];
    while (all.length < MESSAGES.length) {
      all.push((await step.waitFor("m"))?.data);
    }
    const extra = await step.waitFor("m", { timeout: 5_000 });
    return extra ? [...all, extra.data] : all;
  },

  /** A failure, and a compensation that fails until an operator retries it. */
  async order({ step, id, work, ledger }) {
    const provision = step.do("provision", async (context) => {
      const isRefunded = ledger.effectsOf(id, "refund").length > 0;
      ledger.check(!isRefunded, `${id} was provisioned after its refund`);
      await work("provision", { fails: true })(context);
      throw new Error("no capacity");
    });
    // The refund follows in the turn of the failure, or in a later one.
    await Promise.allSettled([provision, step.sleep("rest", 4_000)]);
    await step.do("refund", async (context) => {
      await work("refund", { fails: true })(context);
      if (ledger.areRefundsDown) throw new PermanentError("it is down");
    });
  },

  /** A step that succeeds with a result that cannot be stored. A retry repeats it, after a fix. */
  async lost({ step, id, work, ledger }) {
    await step.do(
      "charge",
      (context) =>
        work("charge", { fails: true })(context).then(() =>
          ledger.areRefundsDown && work
        ),
    )
      .catch(() => ledger.check(false, `${id} takes its charge for failed`));
  },

  /** A charge that ignores its signal, beside a wait. Its compensation must know whether it has succeeded. */
  async cancel({ step, id, work, ledger }) {
    let isCharging = false;
    const charge = step.do("charge", async (context) => {
      isCharging = true;
      await work("charge", { time: 3_000 })(context);
      isCharging = false;
    });
    try {
      await step.waitFor("never");
    } catch (error) {
      await step.shielded.do("refund", (context) => {
        ledger.check(!isCharging, `${id} refunds while it charges`);
        return work("refund")(context);
      });
      await charge.catch(() => {});
      throw error;
    }
  },

  /** A step that outlasts a change of owner, and one that rests on it. */
  async long({ step, work }) {
    const sees = await step.do("work", work("work", { time: LONG }));
    await step.do("next", work("next", { after: "work", sees }));
  },

  /** The same, while a deploy inserts a step with its name before it. */
  async welcome({ step, work, ledger }) {
    if (ledger.insertsMail) await step.do("mail", work("verify"));
    await step.do("mail", work("work", { time: LONG }));
    await step.do("next", work("next"));
  },

  /** The same, while it is cancelled. */
  async stopped({ step, id, work, ledger }) {
    await step.do("work", async (context) => {
      await work("work", { time: LONG })(context);
      ledger.check(context.signal.aborted, `${id} has missed its cancel`);
      context.signal.throwIfAborted();
    }).finally(() => {
      const isOver = ledger.effectsOf(id, "work")[0]?.endedInDrain !== null;
      ledger.check(isOver, `${id} is cancelled while its step runs`);
    });
  },

  /** It swallows its cancel and returns. Its compensation fails until an operator retries it. */
  async campaign({ step, id, work, ledger }) {
    const mail = (): Promise<void> =>
      step.do("mail", () => ledger.check(false, `${id} outlives its cancel`))
        .catch(() => {});
    await step.waitFor("never").catch(mail);
    await step.shielded.sleep("rest", 4_000);
    await mail();
    await step.shielded.do("refund", async (context) => {
      await work("refund", { fails: true })(context);
      if (ledger.areRefundsDown) throw new PermanentError("it is down");
    });
    await mail();
  },

  /** It fails after its cancel, before that has rejected any step. */
  async overtaken({ step, id, ledger }) {
    await step.shielded.waitFor("cancelled");
    await step.shielded.do("refund", () => {
      if (ledger.areRefundsDown) throw new PermanentError("it is down");
    });
    await step.do(
      "mail",
      () => ledger.check(false, `${id} outlives its retry`),
    );
  },

  /** Returns its messages, some of which come while only the loser of a race waits. */
  async reminder({ step, id, ledger }) {
    const all: unknown[] = [];
    for (let time = 100; all.length < MESSAGES.length; time *= 2) {
      const wait = step.waitFor("m");
      const { name } = await step.race({
        wait,
        late: step.sleep("late", time),
      });
      if (name === "wait") all.push((await wait)?.data);
      else await step.sleep("rest", 3_000);
    }
    await step.do("look", () => {
      ledger.check(Promise.race === NATIVE_RACE, `${id} sees another Promise`);
    });
    return all;
  },

  /** Each step sees the times and the random numbers of all turns so far. */
  async stamp({ step, id, ledger }) {
    const all: number[][] = [];
    for (let n = 0; n < 3; n++) {
      all.push([step.now(), step.random()]);
      await step.do(
        "check",
        () =>
          all.forEach((one, at) => ledger.agree(id, `its stamp ${at}`, one)),
      );
      await step.sleep("rest", 4_000);
    }
  },

  /** These three must fail. */
  misuse: ({ step }) => step.sleep("", 0).catch(() => {}),
  async endless({ step, id, ledger }) {
    for (let n = 0; n < 100; n++) await step.waitFor("never").catch(() => {});
    ledger.check(false, `${id} was not stopped`);
  },
  /** After a retry, it has its message. */
  async swallower({ step, id, ledger }) {
    const wait = step.waitFor("m").then((message) => message?.data);
    await Promise.race([wait, null]);
    await step.waitFor("after m");
    const message = await step.waitFor("m", { timeout: 100 });
    ledger.check(message !== null, `${id} has lost its message`);
  },

  poison: ({ step, server }) => step.do("crash", () => server.crash()),
  /** It runs beside the poison, and must not fail with it. */
  slow: ({ step, work }) => step.do("work", work("work", { time: 2_000 })),
  stray: () => new Promise(() => {}),
};
