// deno-lint-ignore-file no-console -- writes for a person

/** The commands `devts features …`, for the data of features that an application has renamed or retired. */
import process from "node:process";
import { createInterface } from "node:readline";
import { describeSize, printable, quoted } from "@devts/node/internal";
import {
  type AdminClient,
  InventoryClient,
} from "@devts/node/objects/internal";
import { namesIn } from "./arguments.ts";
import type { Session, SessionCommand } from "./cluster_session.ts";
import { adminCommand } from "./objects.ts";
import { printJson, printTable, report, showProgress } from "./output.ts";

/** Interval between two lines of progress in a log, in ms. */
const INTERVAL = 10_000;

/** The commands for stored features. */
export const FEATURE_COMMANDS: readonly SessionCommand[] = [
  adminCommand({
    name: "features list",
    args: "",
    isReadOnly: true,
    about: "lists the stored features, also those that no server uses",
  }, list),
  adminCommand({
    name: "features delete",
    args: "NAME [NAME …]",
    options: ["yes", "skip"],
    about:
      "deletes all data of a retired feature; asks first, unless --yes.\n--skip IDS names servers whose disks are gone",
  }, remove),
];

async function list({ isJson }: Session, client: AdminClient): Promise<void> {
  const all = await new InventoryClient(client)
    .list((part) => showProgress("Measuring", part))
    .finally(() => showProgress("", 1));
  const heads = ["name", "kind", "state", "keys", "bytes", "waiting"] as const;
  if (isJson) return printJson(all.map(({ isEstimate: _, ...exact }) => exact));
  printTable(heads, all.map((one) => heads.map((head) => String(one[head]))));
}

async function remove(session: Session, client: AdminClient): Promise<void> {
  const { args, text, flag } = session;
  const { clock, cluster } = client.scope;
  const { features, run } = await new InventoryClient(client)
    .prepare(
      args,
      namesIn(text("skip")),
      (part) => showProgress("Checking", part),
    )
    .finally(() => showProgress("", 1));
  const deleted = features.map(({ name }) => name);
  if (deleted.length === 0) {
    // A repetition succeeds, as the servers may have finished the deletion by themselves.
    return report(
      session,
      { deleted },
      `Nothing is stored as ${
        args.map(quoted).join(", ")
      }: see "devts features list"`,
    );
  }
  console.error(printable([
    `This deletes from the cluster ${quoted(cluster)}, and cannot be undone:`,
    ...features.map((one) =>
      `  ${quoted(one.name)} (${
        one.state === "deleting" ? "partly deleted" : describeSize(one)
      })`
    ),
  ].join("\n")));
  if (!flag("yes")) await confirm();
  let loggedAt = clock.now();
  await run((bytes, part) => {
    const work = `Deleting, ${Math.floor(bytes / 1e6)} MB`;
    showProgress(work, Math.min(part, 0.99));
    if (process.stderr.isTTY || clock.now() - loggedAt < INTERVAL) return;
    loggedAt = clock.now();
    console.error(work);
  }).finally(() => showProgress("", 1));
  report(session, { deleted }, `Deleted ${deleted.map(quoted).join(", ")}`);
}

/** Rejects unless a person at the terminal agrees. */
async function confirm(): Promise<void> {
  if (!process.stdin.isTTY) {
    throw new Error(
      "nothing was deleted, as there is no terminal to ask. Pass --yes",
    );
  }
  process.stderr.write('Type "delete" to go on: ');
  const lines = createInterface({ input: process.stdin });
  const { value } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  if (value !== "delete") throw new Error("nothing was deleted");
}
