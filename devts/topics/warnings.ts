/** Warnings about consumers that are held up, or may lose work. */
import type { Scope } from "@devts/node";
import {
  propertiesOf,
  reasonOf,
  warnEvery,
  warnOnce,
} from "@devts/node/internal";
import { warnOfFence } from "../work/attempts/fence_warning.ts";

const MINUTE = 60_000;

/** Warns if the function of a batch's `once` has returned an array of query builders. */
export function warnOfBuilders(
  scope: Pick<Scope, "logger">,
  consumer: string,
  result: unknown,
): void {
  if (!Array.isArray(result)) return;
  const { then, execute } = propertiesOf(result[0]);
  if (typeof (then ?? execute) !== "function") return;
  warnOnce(
    scope,
    `builders ${consumer}`,
    `the function of once() in the consumer "${consumer}" returns an array of query builders, which once() does not run. Await each query inside that function`,
  );
}

/** Warns if a rebuild has paused a consumer for long. `isOpen` is true while its transaction has not ended. */
export function warnOfPause(
  scope: Pick<Scope, "clock" | "logger">,
  consumer: string,
  isOpen: boolean,
  time: number,
): void {
  if (!isOpen) return warnOfFence(scope, consumer, time);
  if (time < MINUTE) return;
  warnEvery(
    scope,
    MINUTE,
    `rebuild ${consumer}`,
    `the consumer "${consumer}" is paused, as the transaction of its rebuild has been open for ${
      Math.round(time / 1_000)
    } s. Commit it`,
  );
}

/** Warns that the database does not say whether a rebuild has committed. */
export function warnOfUnknownRebuild(
  scope: Pick<Scope, "clock" | "logger">,
  consumer: string,
  error: unknown,
): void {
  warnEvery(
    scope,
    MINUTE,
    `rebuild ${consumer}`,
    `the consumer "${consumer}" is paused until the database confirms its rebuild: ${
      reasonOf(error)
    }`,
  );
}

/** Warns that a handler has run for a minute. */
export function warnOfSlowHandler(
  scope: Pick<Scope, "clock" | "logger">,
  consumer: string,
  position: number,
): void {
  warnEvery(
    scope,
    10 * MINUTE,
    `slow ${consumer}`,
    `the handler of message ${position} of the consumer "${consumer}" has run for a minute, and later messages with its key wait. If it hangs, only its runTimeout ends it`,
  );
}
