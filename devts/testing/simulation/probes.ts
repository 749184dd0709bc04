/** Finds the moments of an unchanged application in its traces and on its disk. So no feature needs a hook. */
import type { Middleware } from "@devts/node";
import {
  isPromise,
  type Thrown,
  TRACER,
  type Tracer,
} from "@devts/node/internal";
import { FOR_SERVERS } from "@devts/node/objects/internal";
import type { Storage } from "@devts/node/storage";
import type { Place } from "./event_loop.ts";
import {
  BEGINS,
  brief,
  type Moment,
  type Remark,
  shortened,
  WORK,
} from "./journal.ts";
import type { Planned } from "./plan.ts";

/** One process of a server. */
export interface Probed extends Place {
  readonly isAlive: boolean;
  /** `true` in its own events. */
  readonly isRunning: boolean;
  /** Counts a moment, and applies the faults that wait for it. Returns one that concerns only this call of `env`. */
  reach(moment: Moment, remark?: Remark): Planned | undefined;
}

interface Span extends Pick<Moment, "task"> {
  readonly name: string;
  readonly title: string;
  readonly values: string;
}

const HEADER = "simulated-request";
/** The trace of work that follows from no request. A call without a trace would not be seen. */
const NONE = "-";

/** Returns middleware that follows each request through events, calls, jobs, messages and steps. */
export function tracing(process: Probed): Middleware {
  function span<T>(
    { name, title, values, task }: Span,
    trace: string | undefined,
    work: () => T,
    thrownIn?: (result: Awaited<T>) => Thrown | undefined,
  ): T {
    const request = trace === undefined || trace === NONE ? "" : trace;
    // The calls between features are good moments, but mean nothing to a reader.
    const [, internal] = name.split(`.${FOR_SERVERS}`);
    const isOwn = internal === undefined;
    const subject = isOwn ? name : `the internal call "${internal}"`;
    const say = (kind: Remark["kind"], text: string): Remark | undefined =>
      isOwn ? { kind, text, values } : undefined;
    const end = (thrown: Thrown | undefined): void =>
      void process.reach(
        { subject, verb: "ends", isOwn, task: thrown ? undefined : task },
        thrown && say("error", `${title} throws ${brief(thrown.error)}`),
      );
    const settle = (result: Awaited<T>): void => end(thrownIn?.(result));
    return WORK.run({ request, title }, () => {
      const begin = { subject, verb: BEGINS, isOwn, task };
      process.reach(begin, say("work", `runs ${title}`));
      try {
        const result = work();
        // The compiler cannot see that a generic value is what `await` returns, or a promise of that.
        const outcome = result as Awaited<T> | Promise<Awaited<T>>;
        if (!isPromise<Awaited<T>>(outcome)) settle(outcome);
        else outcome.then(settle, (error) => end({ error }));
        return result;
      } catch (error) {
        end({ error });
        throw error;
      }
    });
  }
  const tracer: Tracer = {
    resumesLocalCalls: true,
    start(operation, name, work) {
      const result = work();
      const subject = operation === "call"
        ? `${name}()`
        : `${name}.${operation}()`;
      const returned = (): unknown =>
        process.reach({ subject, verb: "returns" });
      if (isPromise(result)) result.then(returned, () => {});
      return result;
    },
    inject: () => WORK.getStore()?.request || NONE,
    within: (trace = NONE, work) =>
      WORK.run({ request: trace === NONE ? "" : trace, title: "a run" }, work),
    resume(trace, name, work, id = "", step, { key, thrownIn } = {}) {
      // The end of a generated id distinguishes it from others.
      const values = shortened(key ?? (id.length > 30 ? id.slice(-6) : id));
      const run = id
        ? `${name}/${values}`
        : key
        ? `${name} of "${values}"`
        : name;
      const names = step === undefined ? { name, title: run } : {
        name: `step "${step.split(" ")[0]}" of ${name}`,
        title: `step "${shortened(step)}" of ${run}`,
      };
      const task = id ? `${name} ${id} ${step}` : undefined;
      return span({ ...names, values, task }, trace, work, thrownIn);
    },
  };
  const middleware: Middleware = {
    send({ name, headers }, next) {
      headers.set(HEADER, tracer.inject() ?? NONE);
      process.reach({ subject: `event "${name}"`, verb: "leaves" });
      return next();
    },
    handle({ name, data, context: { from, headers } }, next) {
      const values = brief(data);
      const title = `event ${name}(${values}) from ${from}`;
      const names = { name: `event "${name}"`, title, values };
      return span(names, headers.get(HEADER), next);
    },
  };
  return Object.assign({ [TRACER]: tracer }, middleware);
}

/** Returns a disk that a dead process cannot write. It reports a moment between a commit and its acknowledgement. */
export function probedDisk(disk: Storage, process: Probed): Storage {
  return {
    async open(identity) {
      const table = await disk.open(identity);
      const { commit } = table;
      table.commit = async (...args): Promise<void> => {
        if (!process.isAlive) return never();
        await commit(...args);
        const moment = { subject: "a disk", verb: "commits" };
        WORK.run(undefined, () => process.reach(moment));
        if (!process.isAlive) return never();
      };
      return table;
    },
  };
}

export function never(): Promise<never> {
  return new Promise(() => {});
}
