/**
 * A file lacks the tables that handlers write with `once`, and a restore must not leave them out of step with devts.
 * Each such write commits with a receipt. So the file has a **tally** of all receipts that each feature has ever had,
 * and the tables of a database fit the file if its tallies are the same.
 */
import { quoted, type ReceiptTally } from "@devts/node/internal";
import type { AdminClient, Feature } from "@devts/node/objects/internal";
import { pause } from "@devts/routing/clock";
import { numberOfFeature } from "../work/attempts/receipts.ts";
import type { Tallies } from "./format.ts";
import { mapAll } from "./parallel.ts";

/** Ends the names of the features that have handlers. */
const KIND = /\/(?:jobs|topic|workflow)$/;
const NONE: ReceiptTally = [0, 0];
/** Pause before a count that a sweep has disturbed starts again, in ms. */
const RECOUNT = 1_000;

/** Returns true for the name of a queue, a topic or a workflow. */
export function hasHandlers(feature: string): boolean {
  return KIND.test(feature);
}

/** Returns the tallies of the features that have had receipts. */
export async function talliesOf(
  client: AdminClient,
  features: readonly Feature[],
): Promise<Tallies> {
  const all = await mapAll(
    features.filter(({ name }) => hasHandlers(name)),
    async (one) => [one.name, await tallyOf(client, one)] as const,
  );
  return Object.fromEntries(all.filter(([, [count]]) => count > 0));
}

async function tallyOf(
  client: AdminClient,
  feature: Feature,
): Promise<ReceiptTally> {
  const { cluster, clock, signal } = client.scope;
  const number = numberOfFeature(cluster, feature.name.replace(KIND, ""));
  for (;; await pause(clock, RECOUNT, signal)) {
    let page = await client.receipts(feature, number, null);
    const { swept } = page;
    let tally = swept;
    while (isSame(page.swept, swept)) {
      tally = [tally[0] + page.kept[0], tally[1] + page.kept[1] >>> 0];
      if (page.after === null) return tally;
      page = await client.receipts(feature, number, page.after);
    }
  }
}

function isSame(
  a: ReceiptTally | null = NONE,
  b: ReceiptTally | null = NONE,
): boolean {
  return a !== null && b !== null && a[0] === b[0] && a[1] === b[1];
}

/** Returns the tallies for a file, from those before and after its keys were read. */
export function steadyTallies(before: Tallies, after: Tallies): Tallies {
  return Object.fromEntries(
    Object.entries({ ...before, ...after }).map((
      [name, tally],
    ) => [name, isSame(before[name], after[name]) ? tally : null]),
  );
}

/** Returns the warning for a backup with tallies. */
export function tablesWarnings(tallies: Tallies): string[] {
  const all = Object.values(tallies);
  if (all.length === 0) return [];
  return [
    all.includes(null)
      ? "Handlers have written tables with once() during the backup, so no copy of those tables fits the file, and a restore refuses it. Repeat the backup while the cluster is frozen, or back up the whole database, as with pg_dump"
      : "Handlers write tables with once(), which the file lacks. A restore refuses it unless those tables and their receipts are as they are now. To be able to go back later, back up the whole database, as with pg_dump",
  ];
}

/** Rejects unless the tables that the handlers of some features write fit a file. */
export async function checkTables(
  client: AdminClient,
  features: readonly Feature[],
  saved: Tallies,
): Promise<void> {
  const present = await talliesOf(client, features);
  const name = features.map(({ name }) => name)
    .find((name) => hasHandlers(name) && !isSame(saved[name], present[name]));
  if (name === undefined) return;
  throw new Error(
    `the tables that the handlers of ${quoted(name)} write with once() ${
      whyUnfit(saved[name], present[name] ?? NONE)
    }. To restore devts alone and repair the tables yourself, pass --ignore-tables`,
  );
}

function whyUnfit(
  saved: ReceiptTally | null = NONE,
  [count]: ReceiptTally,
): string {
  const remedy =
    "Restore a backup of the whole database instead; in a move, back up the frozen cluster again";
  if (saved === null) return `have changed during the backup. ${remedy}`;
  const counts = `receipts: ${count} here, ${saved[0]} at the backup`;
  return count < saved[0]
    ? `lack work that the backup counts as done (${counts}). Copy them into this database first, together with the tables effects, effect_rounds and effect_tallies of devts, and keep the name of the cluster`
    : `have work that the backup lacks (${counts}). ${remedy}. If the new cluster has done that work, as for a schedule, pause its queue, then empty those tables and their receipts, and copy them again`;
}
