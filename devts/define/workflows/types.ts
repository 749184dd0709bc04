/** Public types of `define.workflow`. */
import type {
  ChildRunOptions,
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

/** The messages that a run takes. */
export interface Mailbox<M> {
  /** Sends a message that the workflow has declared. */
  send<N extends keyof M & string>(
    name: N,
    ...data: undefined extends M[N] ? [data?: M[N]] : [data: M[N]]
  ): void;
}

/** One run. `publish` can send it a message. */
export interface RunAddress<M> {
  /** See {@linkcode PublishTarget}. */
  readonly "~publish": Use<[], Mailbox<M>>;
}

/** The result of `define.workflow`. */
export interface WorkflowDefinition<I, R, M, Env>
  extends Definition<Workflow<I, R, M>, Env> {
  /** See {@linkcode PublishTarget}. */
  readonly "~publish": Use<WithData<I, { readonly id?: string }>, void>;
  /** See {@linkcode StepTarget}. */
  readonly "~step.call": Use<WithData<I, ChildRunOptions>, StepPromise<R>>;
  /** Names one run. */
  at(id: string): RunAddress<M>;
}

/** The function of a step. */
export type StepWork<Env, T> = (
  context: StepContext & DefinedContext<Env>,
) => T | PromiseLike<T>;

/** The messages of a workflow that declares none. The compiler shows the name. */
export interface NoMessages {
  /** Is no message. */
  readonly "a message of DefinedStep<Env, { name: Data }>": never;
}

/** The steps of a defined workflow. `M` has the data of each message by its name. */
export interface DefinedStep<Env = unknown, M = NoMessages>
  extends Pick<Step, "runId" | "patched" | "progress"> {
  /** The only steps that begin after a `cancel`. */
  readonly shielded: Omit<DefinedStep<Env, M>, "shielded">;
  /** See {@linkcode Step.do}. Only such a function gets `env`. */
  do<T>(name: string, work: StepWork<Env, T>): StepPromise<Stored<T>>;
  /** The same with its own `attempts`, `backoff` or `runTimeout`. */
  do<T>(
    name: string,
    options: StepOptions,
    work: StepWork<Env, T>,
  ): StepPromise<Stored<T>>;
  /** Awaits a job, a run or a method, which takes effect exactly once. */
  call<To extends StepTarget>(
    name: string,
    to: To,
    ...args: To["~step.call"]["args"]
  ): To["~step.call"]["result"];
  /** See {@linkcode Step.sleep}. */
  sleep(name: string, time: number | Date): StepPromise<void>;
  /** Resolves to the oldest unread message with this name, or to `null` after `timeout` ms. */
  waitFor<N extends keyof M & string>(
    name: N,
    options?: WaitOptions,
  ): StepPromise<{ readonly data: M[N] } | null>;
  /** Settles with the first of some steps. A wait that loses leaves its message to the next wait. Other losers go on. */
  race<Steps extends Record<string, StepPromise<unknown>>>(
    steps: Steps,
  ): Promise<
    { [K in keyof Steps]: { name: K; value: Awaited<Steps[K]> } }[keyof Steps]
  >;
}

/** The part of `define` for workflows. */
export interface DefineWorkflow<Env> {
  /** Defines a workflow. A `cancel` lasts, and a wrong use of `step` fails the run, whatever the function catches. */
  workflow<I = void, R = void, M = NoMessages>(
    name: string,
    run: (step: DefinedStep<Env, M>, input: I) => R | PromiseLike<R>,
    options?: WorkflowOptions,
  ): WorkflowDefinition<I, Stored<R>, M, Env>;
}
