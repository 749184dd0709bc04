/** Selects the contents of a backup. A part may be missing only if the operator skips it, or a warning names it. */
import { quoted } from "@devts/node/internal";
import {
  type AdminClient,
  type Feature,
  InventoryClient,
} from "@devts/node/objects/internal";
import { type Coordination, Coordinations } from "./coordinations.ts";
import type { Header } from "./format.ts";
import { checkReady, checkWhole } from "./freeze.ts";

/** Matches the names under which rate limits store their counts, which are no part of a backup. */
const COUNTS = /\/(?:counts|alone [^/]+)$/;

/** The parts of a cluster that go into a backup. */
export interface Contents {
  readonly features: readonly Feature[];
  readonly coordinations: readonly Coordination[];
  /** See {@linkcode Header.skipped}. */
  readonly skipped: readonly string[];
  /** Warnings about parts that are missing, or may be, although the operator has not skipped them. */
  readonly warnings: readonly string[];
}

/**
 * Returns what the running servers have, without the features to skip.
 *
 * @param earlier The backup that the new one would replace.
 * @returns Rejects if the storage or that backup has a feature that no running server has.
 */
export async function contentsOf(
  client: AdminClient,
  skip: readonly string[],
  earlier: Header | null,
): Promise<Contents> {
  const isWanted = ({ name }: { readonly name: string }): boolean =>
    !skip.includes(name);
  const coordinations = new Coordinations(client);
  const agreed = await coordinations.all();
  const features =
    await (agreed.length > 0 ? client.featuresIfAny() : client.features());
  const running = [...features, ...agreed].map(({ name }) => name);
  const names = await client.stored();
  // The outbox names its rows as those of queues, also if they wait for a topic or a workflow.
  const others = running.map((name) =>
    name.replace(/\/(?:topic|workflow)$/, "/jobs")
  )
    .filter((name) => !running.includes(name));
  const stored = [...new Set([...names, ...await coordinations.stored()])]
    .filter((name) => !COUNTS.test(name) && !others.includes(name));
  const check = (names: readonly string[], holder: string): void => {
    const missing = names.filter((name) =>
      !running.includes(name) && !skip.includes(name)
    ).sort();
    if (missing.length === 0) return;
    throw new Error(
      `${holder} has ${
        missing.map(quoted).join(", ")
      }, which no running server has. Start those servers, or leave that out with --skip ${missing}`,
    );
  };
  check(stored, "the database");
  const onDisks = await new InventoryClient(client).onDisks((name) =>
    !COUNTS.test(name) && !running.includes(name)
  );
  check(onDisks, "the file of a server");
  if (earlier?.cluster === client.scope.cluster) {
    check(earlier.features, "the backup that it would replace");
  }
  features.filter(isWanted).forEach(checkReady);
  checkWhole(features.filter(isWanted));
  const unreadable = agreed.filter((one) => isWanted(one) && !one.hasKeys)
    .map(({ name }) => name);
  const known = [...running, ...stored, ...onDisks, ...earlier?.features ?? []];
  return {
    features: features.filter(isWanted),
    coordinations: agreed.filter((one) => isWanted(one) && one.hasKeys),
    skipped: [...skip, ...unreadable],
    warnings: [
      ...unreadable.map((name) =>
        `The backup lacks ${
          quoted(name)
        }, as its registers have no method \`keys\`. Add that, or back up their store and pass --skip ${name}`
      ),
      ...skip.filter((name) => !known.includes(name)).map((name) =>
        `There is no ${quoted(name)} to skip: the cluster has ${
          running.map(quoted).join(", ")
        }`
      ),
    ],
  };
}
