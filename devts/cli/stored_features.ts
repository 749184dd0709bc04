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
import {
  printJson,
  printTable,
  progressReporter,
  report,
  showProgress,
} from "./output.ts";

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
  const heads = [
    "name",
    "kind",
    "state",
    "keys",
    "bytes",
    "waiting",
    "failed",
  ] as const;
  if (isJson) return printJson(all.map(({ isEstimate: _, ...exact }) => exact));
  printTable(heads, all.map((one) => heads.map((head) => String(one[head]))));
}

async function remove(session: Session, client: AdminClient): Promise<void> {
  const { args, text, flag } = session;
  const { cluster } = client.scope;
  const { features, run } = await new InventoryClient(client)
    .prepare(
      args,
      namesIn(text("skip")),
      (part) => showProgress("Checking", part),
    )
    .finally(() => showProgress("", 1));
  const deleted = features.map(({ name }) => name);
  const unknown = args.filter((name) => !deleted.includes(name));
  if (unknown.length > 0) await checkUnknown(client, unknown, deleted);
  if (deleted.length === 0) {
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
  const progress = progressReporter();
  await run((bytes, part) =>
    progress(`Deleting, ${Math.floor(bytes / 1e6)} MB`, part)
  ).finally(() => showProgress("", 1));
  report(session, { deleted }, `Deleted ${deleted.map(quoted).join(", ")}`);
}

/**
 * Rejects if a name without data may be a typo. If no other feature is unused, none can be meant. So a retry
 * succeeds after the servers have finished the deletion by themselves.
 */
async function checkUnknown(
  client: AdminClient,
  unknown: readonly string[],
  found: readonly string[],
): Promise<void> {
  const others = (await new InventoryClient(client).list())
    .filter(({ name, state }) => state === "unused" && !found.includes(name));
  if (others.length === 0) return;
  throw new Error(
    `nothing is stored as ${
      unknown.map(quoted).join(", ")
    }, so nothing was deleted. Check the name with "devts features list", or leave it out if you have already deleted it`,
  );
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
