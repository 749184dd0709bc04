/**
 * A rebuild moves a consumer in a transaction of the application, which then empties the consumer's tables. A handler
 * that ran before the commit would lose its rows. So the owner hands out no message until the database says that the
 * transaction has committed. The process that rebuilds says nothing, as it may crash.
 */
import type { Scope } from "@devts/node";
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import type { Receipts } from "../../work/attempts/receipts.ts";
import { warnOfPause, warnOfUnknownRebuild } from "../warnings.ts";
import type { GroupRow } from "./group_rows.ts";

/** Shortest and longest pause between two questions to the database, in ms. */
const MIN_PAUSE = 10;
const MAX_PAUSE = 500;

/** The dependencies of {@linkcode awaitRebuild}. */
export interface RebuildContext {
  readonly scope: Pick<Scope, "clock" | "logger">;
  readonly receipts: Pick<Receipts, "isRebuilding" | "isRebuilt">;
  /** Aborts when the head ends. */
  readonly signal: AbortSignal;
  /** Returns false once the consumer was moved again, or removed. */
  isCurrent(): boolean;
}

/** Calls `resume` once a consumer may run in the round of a rebuild. Never rejects. */
export async function awaitRebuild(
  { scope, receipts, signal, isCurrent }: RebuildContext,
  name: string,
  { round = 0, awaitsCommit }: GroupRow,
  resume: () => void,
): Promise<void> {
  const start = scope.clock.now();
  const isWanted = (): boolean => !signal.aborted && isCurrent();
  for (let count = 0; isWanted(); count++) {
    try {
      const isOpen = await receipts.isRebuilding();
      // Without the flag, the commit is known, or the row is from a backup or from 0.6.0.
      const mayRun = !isOpen &&
        (!awaitsCommit || await receipts.isRebuilt(round));
      if (!isWanted()) return;
      if (mayRun) return resume();
      warnOfPause(scope, name, isOpen, scope.clock.now() - start);
    } catch (error) {
      if (isWanted()) warnOfUnknownRebuild(scope, name, error);
    }
    await pause(scope.clock, backoff(count, MIN_PAUSE, MAX_PAUSE), signal);
  }
}
