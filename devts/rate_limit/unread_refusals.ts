/** Finds `if (await limit.take(key))`, which lets everybody in: the result is an object, and so always true. */
import type { Scope } from "@devts/node";
import type { RateLimitResult } from "./types.ts";

/** Time within which a program reads a refusal, in ms. */
const READ_WITHIN = 1_000;

/** Returns a copy of a refusal, and logs a warning unless the program reads one of its fields. */
export function warnUnlessRead(
  { clock, logger, signal }: Pick<Scope, "clock" | "logger" | "signal">,
  refusal: RateLimitResult,
): RateLimitResult {
  if (signal.aborted) return refusal;
  const stop = (): void => {
    cancel();
    signal.removeEventListener("abort", stop);
  };
  const cancel = clock.after(READ_WITHIN, () => {
    stop();
    logger.warn(
      "a call was refused, but the program has not read that: the result of `take` is an object, which is always true. Test its `isAllowed`",
    );
  });
  signal.addEventListener("abort", stop);
  const copy = { ...refusal };
  /** Gives the copy plain fields, so that it prints as any other result. */
  const noteUse = (): void => {
    stop();
    for (const [name, value] of Object.entries(refusal)) {
      Reflect.defineProperty(copy, name, { value, writable: true });
    }
  };
  for (const name of Object.keys(refusal)) {
    Object.defineProperty(copy, name, {
      get: (): unknown => (noteUse(), Reflect.get(refusal, name)),
      set: (value: unknown) => (Reflect.set(refusal, name, value), noteUse()),
    });
  }
  return copy;
}
