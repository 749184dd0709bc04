/**
 * Lets one commit renew the leases of all features of a node. The database has a **mark**, which changes with any
 * fence and never repeats. Commits return it. So while a node sees the mark that it saw before a partition was
 * confirmed, it still holds that partition.
 */
import { LeaseClock, type SystemClocks } from "../common/lease_clock.ts";
import {
  type Answer,
  isOk,
  type Replica,
  type Term,
} from "../objects/wire/replica.ts";

/** The result of a commit, with the mark that it has read; `null` if the database has none. */
export type Marked<T> = readonly [mark: string | null, result: T];

/** The last mark that a node has seen. */
export class SharedLease {
  readonly #clock: LeaseClock;
  #mark: string | null = null;
  /** A time before that mark was read, in ms. */
  #asked = -Infinity;

  constructor(clocks: SystemClocks) {
    this.#clock = new LeaseClock(clocks);
  }

  /** Runs a statement that commits a receipt, and notes its mark. An old primary would still answer a read. */
  async renew<T>(commit: () => Promise<Marked<T>>): Promise<T> {
    const asked = this.#clock.now();
    const [mark, result] = await commit();
    if (asked >= this.#asked) {
      this.#mark = mark;
      this.#asked = asked;
    }
    return result;
  }

  /** Returns a replica whose confirmations last for as long as the mark does. */
  extend(replica: Replica): Replica {
    /** The last confirmation of each partition. */
    const known = new Map<number, { epoch: number; mark: string }>();
    const noting = (): (term: Term, answer: Answer<true>) => void => {
      // A later mark may be from after the answer.
      const mark = this.#mark;
      return ({ partition, epoch }, answer) => {
        if (mark && isOk(answer)) known.set(partition, { epoch, mark });
      };
    };
    return {
      ...replica,
      async confirm(term) {
        const note = noting();
        const answer = await replica.confirm(term);
        note(term, answer);
        return answer;
      },
      async confirmAll(terms) {
        const note = noting();
        const answers = await replica.confirmAll?.(terms) ?? null;
        terms.forEach((term, i) => note(term, answers?.[i] ?? null));
        return answers;
      },
      ageOfLease: ({ partition, epoch }) => {
        const last = known.get(partition);
        return last?.epoch === epoch && last.mark === this.#mark
          ? this.#clock.now() - this.#asked
          : Infinity;
      },
    };
  }
}
