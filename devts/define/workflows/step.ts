/** The `step` of a defined workflow: its functions get `env`, and its targets are definitions. */
import { propertiesOf, quoted } from "@devts/node/internal";
import { asStep } from "../../workflows/execution/calls.ts";
import type { Misuse } from "../../workflows/run/context.ts";
import type { Step } from "../../workflows/types.ts";
import { withContext } from "../context.ts";
import { Address, type Mount, type Send } from "../definition.ts";
import { Translator } from "../translator.ts";
import type { DefinedStep } from "./types.ts";

/** Returns the `step` for one execution of a run. */
export function definedStep<M>(
  mount: Mount,
  step: Step,
  misuse: Misuse,
): DefinedStep<unknown, M> {
  const shielded = methodsOf(mount, step.shielded, misuse);
  // The methods check their arguments, and the application names the types of their results.
  return { ...methodsOf(mount, step, misuse), shielded } as DefinedStep<
    unknown,
    M
  >;
}

function methodsOf(
  mount: Mount,
  step: Step["shielded"],
  misuse: Misuse,
): Record<keyof DefinedStep["shielded"], unknown> {
  const withEnv = (work: unknown): unknown =>
    typeof work === "function"
      ? (context: object) =>
        withContext(mount, context, (own): unknown => work(own))
      : work;
  // Both check their arguments.
  const [doStep, callStep] = [step.do as Send, step.call as Send];
  const call = (name: unknown, ...args: unknown[]): unknown =>
    new Translator(mount).send(
      "step.call",
      args,
      (...all) => callStep(name, ...all),
    );
  return {
    ...step,
    do: (name: unknown, ...rest: unknown[]) =>
      doStep(name, ...rest.map(withEnv)),
    call(name: unknown, to: unknown, ...rest: unknown[]): unknown {
      if (!(to instanceof Address) || rest.length > 0) {
        return asStep(misuse, call)(name, to, ...rest);
      }
      return calleeOf(name, misuse, (method) =>
        // For an address, the translator returns an object that has every method.
        asStep(
          misuse,
          (...args) => (propertiesOf(call(name, to))[method] as Send)(...args),
        ));
    },
  };
}

/**
 * Returns the result of `step.call(name, objects.at(key))`. The function must name the method at once, so that no later
 * step rests on a call that was never made. The call itself may come later, as its arguments may await other steps.
 */
function calleeOf(
  name: unknown,
  misuse: Misuse,
  methodOf: (method: string) => Send,
): object {
  const refuse = (why: string): Promise<never> =>
    misuse(
      new TypeError(
        `Cannot use the step ${
          quoted(name)
        }: ${why}; write step.call(name, objects.at(key)).method(…)`,
      ),
    );
  /** Returns a `then` that refuses an `await`. */
  const thenOf =
    (why: string) => (_: unknown, reject: (error: unknown) => void): unknown =>
      refuse(why).catch(reject);
  let isNamed = false;
  queueMicrotask(() => isNamed || refuse("no method was called"));
  return new Proxy(
    {},
    {
      get(_, method): unknown {
        if (typeof method !== "string") return undefined;
        isNamed = true;
        if (method === "then") {
          return thenOf('the object was awaited, and it has no method "then"');
        }
        const then = thenOf(`${method} was awaited, but not called`);
        return Object.assign(methodOf(method), { then });
      },
    },
  );
}
