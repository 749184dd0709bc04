/** The argument `step` of a workflow: it checks what the function asks for. */
import type { Scope } from "@devts/node";
import { quoted, warnOfUnknown } from "@devts/node/internal";
import { checkText, MAX_DELAY, shown } from "../../work/attempts/checks.ts";
import { checkRetryOptions } from "../../work/attempts/retries.ts";
import { STEP_OPTIONS, WAIT_OPTIONS } from "../options.ts";
import type { StepRow } from "../rows.ts";
import type { Effects } from "../../work/attempts/effect_types.ts";
import type { Step, StepContext, StepOptions } from "../types.ts";

export type Work = (context: StepContext & Effects) => unknown;

/** A step as the function describes it. */
export type Request =
  | { readonly kind: "do"; readonly options: StepOptions; readonly work: Work }
  | { readonly kind: "sleep" | "waitFor"; readonly time: number | Date };

/** A step that the function has asked for, and whose promise has not settled. */
interface CallOf<R extends Request> {
  readonly name: string;
  /** Name of its row. */
  readonly key: string;
  /** Its place among the steps that the function has asked for. */
  readonly n: number;
  /** `true` for the first step that its turn has asked for. */
  readonly isFirst: boolean;
  readonly request: R;
  /** Its row; `null` until it has begun. */
  row: StepRow | null;
  readonly resolve: (value: never) => void;
  readonly reject: (error: Error) => void;
}

export type DoCall = CallOf<Extract<Request, { kind: "do" }>>;
export type Call = DoCall | CallOf<Exclude<Request, { kind: "do" }>>;

export function isDo(call: Call): call is DoCall {
  return call.request.kind === "do";
}

const NO_OPTIONS: StepOptions = {};

/** Returns the `step` for one execution. Its methods throw at once if an argument is wrong. */
export function stepOf(
  { logger, wallClock }: Scope,
  ask: (name: string, request: Request) => Promise<never>,
): Step {
  const check = (method: string, name: string): void =>
    checkText(`The first argument of step.${method}(), its name,`, name, 1);
  const checkTime = (name: string, what: string, time: unknown): void => {
    const ms = time instanceof Date ? time.getTime() - wallClock() : time;
    if (typeof ms === "number" && ms <= MAX_DELAY) return;
    throw new RangeError(
      `Cannot use the step ${
        quoted(name)
      }: its ${what}, up to 100 years ahead, not ${shown(time)}`,
    );
  };
  return {
    do(name: string, second: StepOptions | Work, third?: Work) {
      check("do", name);
      const work = third ?? second;
      const options = third === undefined ? NO_OPTIONS : second;
      if (typeof work !== "function" || typeof options !== "object") {
        throw new TypeError(
          `Cannot use the step ${
            quoted(name)
          }: write step.do(name, () => …), or step.do(name, options, () => …)`,
        );
      }
      if (options !== NO_OPTIONS) {
        checkRetryOptions(`Cannot use the step ${quoted(name)}: `, options);
        warnOfUnknown(logger, options, STEP_OPTIONS);
      }
      return ask(name, { kind: "do", options, work });
    },
    sleep(name, time) {
      check("sleep", name);
      checkTime(name, "time must be a number of ms or a Date", time);
      return ask(name, { kind: "sleep", time });
    },
    waitFor(name, options = {}) {
      check("waitFor", name);
      if (typeof options !== "object") {
        throw new TypeError(
          `Cannot use the step ${
            quoted(name)
          }: write step.waitFor(name, { timeout })`,
        );
      }
      warnOfUnknown(logger, options, WAIT_OPTIONS);
      const { timeout: time = Infinity } = options;
      if (time !== Infinity) {
        checkTime(name, "timeout must be a number of ms", time);
      }
      return ask(name, { kind: "waitFor", time });
    },
  };
}
