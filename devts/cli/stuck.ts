// deno-lint-ignore-file no-console -- writes for a person

/** The commands `devts stuck …`, for published items and durable calls that their targets do not take. */
import { quoted } from "@devts/node/internal";
import type { AdminClient } from "@devts/node/objects/internal";
import { commandOf } from "../admin/actions.ts";
import type { Session, SessionCommand } from "./cluster_session.ts";
import { adminCommand } from "./objects.ts";
import { printFields, printJson, timeOf } from "./output.ts";

/** The commands for stuck items. */
export const STUCK_COMMANDS: readonly SessionCommand[] = [
  adminCommand({
    name: "stuck list",
    args: "",
    isReadOnly: true,
    about: "lists the published items and durable calls that do not arrive",
  }, list),
  adminCommand(
    commandOf("stuck retry"),
    (session, client) => unstick(session, client, false),
  ),
  adminCommand(
    commandOf("stuck discard"),
    (session, client) => unstick(session, client, true),
  ),
];

async function list({ isJson }: Session, client: AdminClient): Promise<void> {
  const all = await client.stuck();
  if (isJson) return printJson(all);
  if (all.length === 0) console.log("Nothing is stuck");
  for (const [at, item] of all.entries()) {
    if (at > 0) console.log("");
    printFields({
      id: item.id,
      from: `${quoted(item.key)} of "${item.source}"`,
      to: item.target,
      method: item.method,
      since: `${timeOf(item.since)}, ${item.attempts} attempts`,
      error: item.error,
    });
  }
}

async function unstick(
  { args, isJson }: Session,
  client: AdminClient,
  isDiscarded: boolean,
): Promise<void> {
  const id = args[0] ?? null;
  const ids = await client.unstick({ id, isDiscarded });
  if (id !== null && ids.length === 0) {
    throw new Error(`no item ${quoted(id)} is stuck: see "devts stuck list"`);
  }
  if (isJson) return printJson(ids);
  console.log(
    isDiscarded
      ? `Discarded ${id}`
      : `Items that are sent again: ${ids.length}`,
  );
}
