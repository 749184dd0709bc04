/** The ids of jobs and runs come from `crypto.randomUUID`. They choose partitions, and so the course of a simulation. */
import { seededRandom } from "@devts/devts/routing/testing";

/** Lets a seed determine the UUIDs until the result is disposed. */
export function seededUuids(seed: number): Disposable {
  const { randomUUID } = crypto;
  const random = seededRandom(seed);
  const hex = (length: number): string =>
    Array.from({ length }, () => Math.floor(16 * random()).toString(16))
      .join("");
  crypto.randomUUID = () =>
    `${hex(8)}-${hex(4)}-4${hex(3)}-8${hex(3)}-${hex(12)}`;
  return { [Symbol.dispose]: () => void (crypto.randomUUID = randomUUID) };
}
