/**
 * Lets all features of a node share their search for lost events beside 0.6.0, whose owners do not report their counts.
 * Each queue and topic is watched, so an idle server would otherwise ask dozens of questions every two seconds.
 *
 * An owner adds its **stamp** to each answer. That changes with any count of events, of any feature. So one feature
 * asks first, and another one asks only if its own last answer had another stamp.
 */
import { internalsOf } from "../../behaviours/scope_internals.ts";

/** Time for which an unanswered question stands in for those of other features, in ms. It may be lost. */
const FRESH = 500;

interface Question {
  readonly askedAt: number;
  readonly stamp: Promise<number | null>;
}

/** The stamp of a node, and its questions for those of others. */
export class EventStamp {
  #value: number;
  readonly #open = new Map<string, Question>();

  constructor(first: number) {
    this.#value = first;
  }

  get value(): number {
    return this.#value;
  }

  /** Notes that a count of events has changed, or was dropped. */
  change(): void {
    this.#value++;
  }

  /** Offers the stamp in the answer to a question to other features. It is `null` if there is none. */
  share(node: string, stamp: Promise<number | null>, now: number): void {
    if (this.#open.has(node)) return;
    this.#open.set(node, { askedAt: now, stamp });
    stamp.then(() => this.#open.delete(node));
  }

  /** Returns the stamp of a node, if another feature has just asked for it. */
  of(node: string, now: number): Promise<number | null> | undefined {
    const question = this.#open.get(node);
    if (question && now - question.askedAt < FRESH) return question.stamp;
  }
}

const all = new WeakMap<object, EventStamp>();

/** Returns the stamp of a scope's node. `first` is a random number, so that another run has other stamps. */
export function eventStampOf(scope: object, first: number): EventStamp {
  const { node } = internalsOf(scope);
  let stamp = all.get(node);
  if (!stamp) all.set(node, stamp = new EventStamp(first));
  return stamp;
}
