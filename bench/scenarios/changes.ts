/** The command that all programs of `registers.ts` have in common. */
import { now } from "../harness/serve.ts";
import type { Named, Values } from "../harness/values.ts";

const VALUE = "x".repeat(100);

/** Changes a key unless it has changed since a version. Resolves to the next version. */
export type Change<V> = (
  key: string,
  value: string,
  since: V | null,
) => Promise<V>;

/**
 * Returns a command that lets a number of callers change keys by condition for some time, and
 * returns the changes per second. Each caller has a key of its own, and waits for a change before it
 * makes the next one.
 */
export function changing<V>(
  change: Change<V>,
): (args: Values) => Promise<Named> {
  /** Versions of the keys of all callers. */
  const versions: (V | null)[] = [];
  return async (args) => {
    const start = now();
    const end = start + args.number("ms");
    let count = 0;
    const call = async (_: unknown, caller: number): Promise<void> => {
      for (; now() < end; count++) {
        const since = versions[caller] ?? null;
        versions[caller] = await change(`key ${caller}`, VALUE, since);
      }
    };
    await Promise.all(Array.from({ length: args.number("callers") }, call));
    return { rate: count / (now() - start) * 1_000 };
  };
}
