/** What the applications of this folder share. They import only the public API, so they run in each runtime. */
import type { simulateApp, Simulation } from "@devts/devts/testing";

/** Simulates an application with one mistake, or its corrected twin. */
export type Twins = (
  isCorrect: boolean,
  simulate: typeof simulateApp,
) => Promise<unknown>;

/** Lets some clients begin at random times within three seconds. Each gets an id, such as `o1`. */
export function clients<T>(
  sim: Pick<Simulation<unknown, unknown>, "sleep">,
  count: number,
  client: (id: string) => Promise<T>,
): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, async (_, n) => {
    await sim.sleep(3_000 * Math.random());
    return await client(`o${n + 1}`);
  }));
}

export function expect(isTrue: boolean, message: string): void {
  if (!isTrue) throw new Error(message);
}

/** A payment provider, which acts once for each key. */
export class Bank {
  readonly #keys = new Set<string>();
  readonly paid: Record<string, number> = {};

  pay(order: string, cents: number, key?: string): Promise<void> {
    if (key === undefined || !this.#keys.has(key)) {
      this.paid[order] = (this.paid[order] ?? 0) + cents;
    }
    if (key !== undefined) this.#keys.add(key);
    return Promise.resolve();
  }
}
