/** Lets commands explain why a frozen cluster does not answer. */
import type { Node } from "@devts/node";
import { printable, quoted } from "@devts/node/internal";
import { AdminClient, describeFreeze } from "@devts/node/objects/internal";

/** Time that the servers have to answer, in ms. One that hangs must not hold up a command. */
const TIMEOUT = 2_000;

/** Returns a sentence for each frozen feature, by its name. It is empty if a server cannot say. */
export async function freezesOf(
  node: Node,
): Promise<ReadonlyMap<string, string>> {
  const client = await AdminClient.of(node, {
    signal: AbortSignal.timeout(TIMEOUT),
  });
  const features = await client.features().catch(() => []);
  return new Map(
    features.flatMap(({ name, freeze }) =>
      freeze
        ? [
          [
            name,
            printable(
              `${quoted(name)} takes no calls: ${describeFreeze(freeze)}`,
            ),
          ] as const,
        ]
        : []
    ),
  );
}

/** @throws {Error} If a feature that a command uses is frozen. */
export async function checkFreezes(
  node: Node,
  isUsed: (feature: string) => boolean,
): Promise<void> {
  for (const [name, why] of await freezesOf(node)) {
    if (isUsed(name)) throw new Error(why);
  }
}
