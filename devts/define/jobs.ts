/** `define.jobs`: a queue with its handler. */
import type { OptionNames } from "@devts/node/internal";
import { jobs } from "../jobs/jobs.ts";
import { OPTIONS } from "../jobs/options.ts";
import type {
  AddOptions,
  JobContext,
  JobIdentity,
  Jobs,
  JobsOptions,
  WorkOptions,
} from "../jobs/types.ts";
import { checkCount } from "../work/attempts/checks.ts";
import type { CallStepOptions, Stored } from "../workflows/types.ts";
import { withContext } from "./context.ts";
import { checkCode, checkDefinition, definitionOf } from "./definition.ts";
import type {
  DefinedContext,
  Definition,
  StepPromise,
  Use,
  WithData,
} from "./types.ts";

/** Options of `define.jobs`. */
export interface DefinedJobsOptions
  extends JobsOptions, Pick<WorkOptions, "doneOnReturn"> {
  /**
   * Time limit of an attempt, in ms. Then its `signal` aborts, and it counts as failed.
   *
   * @default {600_000}
   */
  readonly runTimeout?: number;
  /**
   * Maximum number of jobs that run on one node. `concurrency` limits those of the whole cluster.
   *
   * @default {10}
   */
  readonly perNode?: number;
}

/** The result of `define.jobs`. `T` is the data of a job, and `R` its result. */
export interface JobsDefinition<T, R = void, Env = unknown>
  extends Definition<Jobs<T, R>, Env> {
  /** The signature of `publish` for it. */
  readonly "~publish": Use<WithData<T, Omit<AddOptions, "transaction">>, void>;
  /** The signature of `step.call` for it. */
  readonly "~step.call": Use<
    WithData<
      T,
      Omit<AddOptions, "id" | "replace" | "transaction"> & CallStepOptions
    >,
    StepPromise<R>
  >;
}

/** The second argument of the handler of a defined queue. */
export type DefinedJobContext<Env = unknown> =
  & JobContext
  & JobIdentity
  & DefinedContext<Env>;

/** The part of `define` for queues. */
export interface DefineJobs<Env> {
  /**
   * Defines a queue with its handler. An attempt has a time limit of ten minutes by default.
   *
   * @example
   * ```ts ignore
   * const mails = define.jobs("mails", (to: string) => `sent to ${to}`, { attempts: 5 });
   * console.log(await app.mails.result(await app.mails.add("ada"))); // prints sent to ada
   * ```
   */
  jobs<T = void, R = void>(
    name: string,
    handler: (data: T, context: DefinedJobContext<Env>) => R | PromiseLike<R>,
    options?: DefinedJobsOptions,
  ): JobsDefinition<T, Stored<R>, Env>;
}

const NAMES: OptionNames<DefinedJobsOptions> = {
  ...OPTIONS,
  perNode: true,
  doneOnReturn: true,
};

export const defineJobs: DefineJobs<unknown>["jobs"] = (
  name,
  handler,
  options = {},
) => {
  checkDefinition(name, options, NAMES);
  checkCode(name, handler, "its handler");
  const {
    perNode = 10,
    doneOnReturn = false,
    runTimeout = 600_000,
    ...others
  } = options;
  checkCount(`Cannot define "${name}": perNode`, perNode, 1);
  const queue = jobs<never, unknown>({ ...others, runTimeout });
  return definitionOf({
    name,
    use: (mount) => mount.use(name, queue),
    work: (mount, handle) =>
      handle.work(
        (data, context) =>
          withContext(mount, context, (own: DefinedJobContext) =>
            handler(data, own)),
        { concurrency: perNode, doneOnReturn },
      ),
    data: ["publish", "step.call"],
  });
};
