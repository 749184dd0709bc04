/** Keeps one user from taking all of the 1,000 calls that a key can have in progress. */
import { rateLimited } from "./access.ts";

/** Maximum number of a user's calls of one key that run on a server. Later ones wait. */
export const MAX_RUNNING = 400;
/** Longest time for which a call waits, in ms. With the user's limit of requests, it bounds their number. */
const MAX_WAIT = 10_000;

interface Line {
  running: number;
  /** The oldest is first. */
  waiting?: Set<() => void>;
}

/** The calls in progress of each user and key. */
export class Turns {
  readonly #lines = new Map<string, Line>();

  /** Runs a call in its turn. `id` stands for its user and key. Rejects with status 429 if it has waited too long. */
  async run(id: string, call: () => unknown): Promise<unknown> {
    const line = this.#lines.getOrInsert(id, { running: 0 });
    if (line.running < MAX_RUNNING) line.running++;
    else await turnIn(line.waiting ??= new Set());
    try {
      return await call();
    } finally {
      const [next] = line.waiting ?? [];
      if (next) next();
      else if (--line.running === 0) this.#lines.delete(id);
    }
  }
}

function turnIn(waiting: Set<() => void>): Promise<void> {
  return new Promise((resolve, reject) => {
    const start = (): void => {
      waiting.delete(start);
      clearTimeout(timer);
      resolve();
    };
    const timer = setTimeout(() => {
      waiting.delete(start);
      reject(rateLimited(0));
    }, MAX_WAIT);
    waiting.add(start);
  });
}
