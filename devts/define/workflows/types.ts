/** Public types of `define.workflow`. */
import type { Duration, Instant } from "@devts/node";
import type {
  ChildRunOptions,
  EarlyOptions,
  NoLabels,
  RaceResult,
  RunLabelOptions,
  RunLabels,
  RunSearch,
  SendOptions,
  Step,
  StepContext,
  StepOptions,
  Stored,
  WaitOptions,
  Workflow,
  WorkflowOptions,
} from "../../workflows/types.ts";
import type {
  DefinedContext,
  Definition,
  StepPromise,
  StepTarget,
  Use,
  WithData,
} from "../types.ts";

export type { EarlyOptions, SendOptions };

/**
 * The handle of a defined workflow.
 *
 * @example
 * ```ts ignore
 * import type { DefinedStep } from "@devts/devts/define";
 *
 * type Step = DefinedStep<unknown, { paid: number }>;
 * const orders = define.workflow("orders", async (step: Step, item: string) => {
 *   return `${item} for ${(await step.waitFor("paid"))?.data}`;
 * });
 * ```
 */
export interface DefinedWorkflow<I, R, M, L = NoLabels>
  extends Omit<Workflow<I, R, M>, "send">, RunSearch<L> {
  /**
   * Stores a message for {@linkcode DefinedStep.waitFor}.
   *
   * @example
   * ```ts ignore
   * const id = await app.orders.start("tea");
   * await app.orders.send(id, "paid", 300);
   * console.log(await app.orders.result(id)); // prints tea for 300
   * ```
   *
   * @returns Resolves to false if the run is done or cancelled. Rejects with a `WorkflowError` if there is no such run,
   * unless the message may come `early`.
   */
  send<N extends keyof M & string>(
    id: string,
    name: N,
    ...rest: WithData<M[N], SendOptions>
  ): Promise<boolean>;
}

/** The messages that a run takes. */
export interface Mailbox<M> {
  /**
   * Sends a message that the workflow has declared. One that finds no run is reported, unless it may come `early`.
   *
   * @example
   * ```ts ignore
   * await step.do("pay", ({ publish }) => {
   *   publish(orders.at("order-17")).send("paid", 300, { early: true });
   * });
   * ```
   */
  send<N extends keyof M & string>(
    name: N,
    ...rest: WithData<M[N], EarlyOptions>
  ): void;
}

/** One run. `publish` can send it a message. */
export interface RunAddress<M> {
  /** The signature of `publish` for it. */
  readonly "~publish": Use<[], Mailbox<M>>;
}

/** The result of `define.workflow`. */
export interface WorkflowDefinition<I, R, M, Env, L = NoLabels>
  extends Definition<DefinedWorkflow<I, R, M, L>, Env> {
  /** The signature of `publish` for it. */
  readonly "~publish": Use<WithData<I, { readonly id?: string }>, void>;
  /** The signature of `step.call` for it. */
  readonly "~step.call": Use<WithData<I, ChildRunOptions>, StepPromise<R>>;
  /**
   * Names one run.
   *
   * @example
   * ```ts ignore
   * const payments = define.jobs("payments", (id: string, { publish }) => {
   *   publish(orders.at(id)).send("paid", 300);
   * });
   * ```
   */
  at(id: string): RunAddress<M>;
}

/** The function of a step. */
export type StepWork<Env, T> = (
  context: StepContext & DefinedContext<Env>,
) => T | PromiseLike<T>;

/** The messages of a workflow that declares none. The compiler shows the name. */
export interface NoMessages {
  /** Shows in a type error how to declare a message. */
  readonly "a message of DefinedStep<Env, { name: Data }>": unknown;
}

/** The result of a wait for one name, or for an array of names. */
export type Received<M, N> = N extends keyof M ? { readonly data: M[N] }
  : N extends readonly (infer One extends keyof M)[]
    ? { [K in One]: { readonly name: K; readonly data: M[K] } }[One]
  : never;

/** The steps of a defined workflow. `M` has the data of each message by its name. */
export interface DefinedStep<Env = unknown, M = NoMessages>
  extends Pick<Step, "runId" | "patched" | "progress" | "now" | "random"> {
  /**
   * The only steps that begin after a `cancel`.
   *
   * @example
   * ```ts ignore
   * try {
   *   await step.sleep("hold", 10);
   * } finally {
   *   await step.shielded.do("release", () => console.log("released")); // prints released
   * }
   * ```
   */
  readonly shielded: Omit<DefinedStep<Env, M>, "shielded">;
  /**
   * Calls a function, retries it if it throws, and stores its result. Only such a function gets `env`.
   *
   * @example
   * ```ts ignore
   * const code = await step.do("code", () => crypto.randomUUID());
   * ```
   */
  do<T>(name: string, work: StepWork<Env, T>): StepPromise<Stored<T>>;
  /** Calls a function as a step, with its own `attempts`, `backoff` or `runTimeout`. */
  do<T>(
    name: string,
    options: StepOptions,
    work: StepWork<Env, T>,
  ): StepPromise<Stored<T>>;
  /**
   * Awaits a job, a run or a method, which takes effect exactly once.
   *
   * @example
   * ```ts ignore
   * const mails = define.jobs("mails", (text: string) => console.log(text));
   * await step.call("confirm", mails, "Thank you"); // prints Thank you
   * ```
   */
  call<To extends StepTarget>(
    name: string,
    to: To,
    ...args: To["~step.call"]["args"]
  ): To["~step.call"]["result"];
  /**
   * Resolves after a time in ms, or at a date. Meanwhile, the run takes no memory.
   *
   * @example
   * ```ts ignore
   * await step.sleep("pause", 50);
   * ```
   */
  sleep(name: string, time: Duration | Instant): StepPromise<void>;
  /**
   * Resolves to the oldest unread message with this name or one of these names, or to `null` after `timeout` ms.
   *
   * @example
   * ```ts ignore
   * const bills = define.workflow("bills", async (step: Step) => {
   *   return await step.waitFor("paid", { timeout: 50 }) ? "paid" : "overdue";
   * });
   * console.log(await app.bills.result(await app.bills.start())); // prints overdue
   * ```
   */
  waitFor<const N extends (keyof M & string) | readonly (keyof M & string)[]>(
    name: N,
    options?: WaitOptions,
  ): StepPromise<Received<M, N> | null>;
  /**
   * Settles with the first of some steps. A wait that loses leaves its message to the next wait. Other losers go on.
   *
   * @example
   * ```ts ignore
   * const { name } = await step.race({
   *   sent: step.call("confirm", mails, "Thank you"),
   *   late: step.sleep("deadline", 60_000),
   * });
   * console.log(name); // prints sent
   * ```
   */
  race<Steps extends Record<string, StepPromise<unknown>>>(
    steps: Steps,
  ): Promise<RaceResult<Steps>>;
}

/** The part of `define` for workflows. */
export interface DefineWorkflow<Env> {
  /**
   * Defines a workflow: an async function that continues after crashes, deploys and long sleeps.
   *
   * @example
   * ```ts ignore
   * const welcome = define.workflow("welcome", async (step, user: string) => {
   *   await step.call("greet", mails, `Hello, ${user}`);
   * });
   * await app.welcome.result(await app.welcome.start("Ada")); // prints Hello, Ada
   * ```
   */
  workflow<I = void, R = void, M = NoMessages, L extends RunLabels = NoLabels>(
    name: string,
    run: (step: DefinedStep<Env, M>, input: I) => R | PromiseLike<R>,
    options?: WorkflowOptions & RunLabelOptions<I, L>,
  ): WorkflowDefinition<I, Stored<R>, M, Env, L>;
}
