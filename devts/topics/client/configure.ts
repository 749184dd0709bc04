/**
 * Sends the retention of this node to the owner, which stores it. Any node with a storage may own a topic, and one
 * that has declared it without options must not delete what another wants to keep.
 */
import type { Scope } from "@devts/node";
import { outsideRequest, quoted } from "@devts/node/internal";
import type { Objects } from "@devts/node/objects";
import { pause } from "@devts/routing/clock";
import { HEAD, type RetentionRules } from "../messages.ts";
import type { Head } from "../owner/head.ts";

/** Time limit of an attempt, and the pause after one that has failed, in ms. */
const TIMEOUT = 2_000;
const PAUSE = 1_000;
/** Time until the first warning, in ms. A node that has just joined counts as old until it has announced its events. */
const WARN_AFTER = 5_000;
/** Interval of the warnings that `compact` waits, in ms. */
const WARN_INTERVAL = 600_000;

/** Keeps trying in the background, also while `compact` waits. Resolves once the topic is ready, and the first attempt has ended. */
export function configure(
  scope: Pick<Scope, "clock" | "draining" | "id" | "logger">,
  objects: Objects<Head>,
  rules: RetentionRules,
): Promise<void> {
  if (Object.keys(rules).length === 0) return objects.ready;
  const { clock, draining: signal, id } = scope;
  const head = objects.get(HEAD, { timeout: TIMEOUT, signal });
  let warnAt: number | undefined;
  const isInForce = (old: readonly string[] | undefined): boolean => {
    if (!rules.compact || old?.length === 0) return true;
    warnAt ??= clock.now() + WARN_AFTER;
    if (clock.now() < warnAt) return false;
    warnAt = clock.now() + WARN_INTERVAL;
    const who = old?.map((one) => quoted(one)).join(", ") ?? "the owner";
    scope.logger.warn(
      `compact waits until no node runs devts 0.5.0; upgrade ${who}. Until then, the topic keeps all messages up to maxBytes, and erases no key`,
    );
    return false;
  };
  // The calls of the application report why the owner does not answer.
  const attempt = (): Promise<boolean> =>
    head.configure(rules, id).then(isInForce, () => signal.aborted);
  const retry = async (): Promise<void> => {
    do await pause(clock, PAUSE, signal); while (!await attempt());
  };
  const ready = objects.ready.then(async () => {
    if (!await attempt()) outsideRequest(retry);
  });
  ready.catch(() => {});
  return ready;
}
