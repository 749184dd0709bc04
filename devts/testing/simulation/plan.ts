/** Chooses the faults of a seed. Each waits for a moment, not for a time: the dangerous windows last milliseconds. */
import { seededRandom } from "@devts/routing/testing";
import { type Moment, nameOf } from "./journal.ts";
import { FAULTS } from "./options.ts";
import type { AnyOptions } from "./types.ts";

/** The verbs of the moments at which a call of `env` can hang or fail. */
export const [SENT, ANSWERS] = ["is sent", "answers"];

/** The verbs of the moments that follow an effect, those that expose the most mistakes first. */
const EFFECTS = [ANSWERS, "has run", "commits", "returns", "is done", "ends"];

/** Maximum number of faults, and of actions. The first seeds have half as many, so a simple mistake shrinks fast. */
const [MAX_FAULTS, GENTLE_SEEDS] = [8, 4];
/** Share of the faults that wait for a moment which only other faults cause, such as a compensation. */
const NOVEL = 0.2;

export interface Planned {
  /** A kind of fault, or the name of an action. */
  readonly kind: string;
  /** The fault happens at the `nth` moment of this name. `null` stands for all that the run without faults lacks. */
  readonly moment: string | null;
  readonly nth: number;
  /** Its duration, in ms. A quarter of the faults outlast a lease of 30 s. */
  readonly time: number;
  /** Chooses between its variants, 0 to 1. */
  readonly variant: number;
}

/** The moments of a run by their names, with the number of times that each came. */
export type Counts = ReadonlyMap<string, Moment & { readonly count: number }>;

/** Returns true if a kind of fault may happen at a moment. */
export function fits(
  kind: string,
  { subject, verb }: Moment,
  { moments = /(?:)/ }: AnyOptions,
): boolean {
  if (subject.search(moments) < 0) return false;
  return kind !== "slow" && kind !== "error" || verb === SENT ||
    verb === ANSWERS;
}

/** Each name of a moment is equally likely, so that a rare call gets as many faults as a frequent commit. */
export function planOf(
  seed: number,
  calm: Counts,
  options: AnyOptions,
): Planned[] {
  const { faults = FAULTS, actions = {}, next } = options;
  const random = seededRandom(Math.imul(seed, 0x9e3779b1));
  const below = (limit: number): number => Math.floor(limit * random());
  const some = (list: readonly string[]): string[] =>
    Array.from(
      { length: 1 + below(seed > GENTLE_SEEDS ? MAX_FAULTS : MAX_FAULTS / 2) },
      () => list[below(list.length)] ?? [],
    ).flat();
  const targetsOf = (kind: string) =>
    [...calm.values()].filter((moment) => fits(kind, moment, options));
  const kinds = [
    ...some(faults.filter((kind) => targetsOf(kind).length > 0)),
    ...some(Object.keys(actions)),
    ...next ? ["deploy"] : [],
  ];
  // Most mistakes show if all is lost just after an effect. So every other seed begins with the next such moment.
  const effects = EFFECTS.flatMap((verb) =>
    targetsOf("blackout").filter((one) => one.verb === verb)
  );
  const swept = seed % 2 === 1 && faults.includes("blackout")
    ? effects[(seed - 1) / 2 % effects.length]
    : undefined;
  if (swept) kinds[0] = "blackout";
  return kinds.map((kind, at) => {
    const targets = targetsOf(kind);
    const target = at === 0 && swept || targets[below(targets.length)];
    const isNovel = !target || at > 0 && kind !== "deploy" && random() < NOVEL;
    return {
      kind,
      moment: isNovel ? null : nameOf(target),
      nth: 1 + below(isNovel ? 3 : target.count),
      time: random() < 0.75 ? 200 + below(8_000) : 35_000 + below(15_000),
      variant: random(),
    };
  });
}
