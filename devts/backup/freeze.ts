/** Freezes and unfreezes the features of a cluster. */
import type { Node } from "@devts/node";
import { quoted, reasonOf } from "@devts/node/internal";
import {
  AdminClient,
  describeFreeze,
  type Feature,
  isRestoring,
} from "@devts/node/objects/internal";
import { mapAll } from "./parallel.ts";

/**
 * Lets a cluster take calls again after a backup with `freeze`. Use it to abandon a move: what is written from
 * then on is not in that backup.
 *
 * @example
 * ```ts ignore
 * import { backup, unfreeze } from "@devts/devts/backup";
 *
 * const mails = define.jobs("mails", (to: string) => console.log(to));
 *
 * await backup(node, "frozen.devts", { freeze: true });
 * console.log(await unfreeze(node)); // prints [ 'mails/jobs' ]
 * ```
 *
 * @param node Any node of the cluster that is no guest.
 * @returns The names of the features that were frozen. Rejects if a restore has not finished.
 */
export async function unfreeze<E extends object>(
  node: Node<E>,
): Promise<string[]> {
  try {
    const client = await AdminClient.of(node);
    const frozen = (await client.features()).filter(({ freeze }) => freeze);
    checkWhole(frozen);
    await mapAll(frozen, (feature) => client.setFreeze(feature, null));
    return frozen.map(({ name }) => name);
  } catch (cause) {
    throw new Error(`Cannot unfreeze the cluster: ${reasonOf(cause)}`, {
      cause,
    });
  }
}

/** @throws {Error} If no server knows the table of a feature. It would seem to be empty. */
export function checkReady({ name, partitions }: Feature): void {
  if (partitions > 0) return;
  throw new Error(
    `${
      quoted(name)
    } is not ready. Start all servers with a storage; their logs say what they wait for`,
  );
}

/** @throws {Error} If a feature has only a part of a backup. */
export function checkWhole(features: readonly Feature[]): void {
  for (const { name, freeze } of features) {
    if (freeze && isRestoring(freeze)) {
      throw new Error(`in ${quoted(name)}, ${describeFreeze(freeze)}`);
    }
  }
}

/**
 * Freezes the features that are not frozen yet, and runs `work`. If that fails, it unfreezes those again, so that
 * a refusal or a full disk is no outage.
 */
export async function whileFrozen<E extends object, T>(
  node: Node<E>,
  features: readonly Feature[],
  work: (frozen: readonly Feature[]) => Promise<T>,
): Promise<T> {
  const id = crypto.randomUUID();
  // Without a signal: a change that was given up could still be made, after the cleanup.
  const client = await AdminClient.of(node);
  try {
    const frozen = await mapAll(
      features,
      async (feature) =>
        feature.freeze
          ? feature
          : await client.setFreeze(feature, { stage: "frozen", id }),
    );
    return await work(frozen);
  } catch (cause) {
    try {
      const own = (await client.featuresIfAny()).filter(({ freeze }) =>
        freeze?.id === id
      );
      await mapAll(own, (feature) => client.setFreeze(feature, null));
    } catch {
      throw new Error(
        `${
          reasonOf(cause)
        }. The cluster may still be frozen: run \`devts unfreeze\``,
        { cause },
      );
    }
    throw cause;
  }
}
