/** The warnings about labels. */
import { warnEvery, warnOnce } from "../../common/warnings.ts";
import { reasonOf } from "../../errors.ts";

/** Interval between warnings of one kind, in ms. */
const INTERVAL = 60_000;

type Scope = Parameters<typeof warnEvery>[0];

export function warnOfFailedLabels(
  scope: Scope,
  title: string,
  why: string,
): void {
  warnEvery(
    scope,
    INTERVAL,
    "failed labels",
    `cannot label ${title}; fix its data, or the function \`labels\`: ${why}`,
  );
}

export function warnOfOutdatedLabels(
  scope: Scope,
  title: string,
  names: readonly string[],
): void {
  const list = names.join(", ");
  warnEvery(
    scope,
    INTERVAL,
    "outdated labels",
    `${title} had outdated labels (${list}), so searches may have been wrong: raise \`labelVersions\` when you change code that \`labels\` calls, and derive labels only from stored data`,
  );
}

export function warnOfFailedScan(scope: Scope, error: unknown): void {
  warnEvery(
    scope,
    INTERVAL,
    "failed scan",
    `cannot relabel yet, and will retry: ${reasonOf(error)}`,
  );
}

export function warnOfSlowSearch(scope: Scope, advice: string): void {
  warnOnce(
    scope,
    advice,
    `a search skips many keys that have only some of its labels, and will reject when there are more; ${advice}`,
  );
}
