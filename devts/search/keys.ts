/** Looks for one key or id in a feature, which needs no labels. */
import { propertiesOf, textIn } from "@devts/node/internal";
import {
  type AdminClient,
  type Feature,
  isKey,
  partitionOf,
} from "@devts/node/objects/internal";
import { serviceOf as jobsOf } from "../jobs/admin/commands.ts";
import { serviceOf as workflowsOf } from "../workflows/admin/commands.ts";
import type { Match } from "./types.ts";

/** Maximum length of the id of a job or a run. */
const MAX_ID = 200;

/** A feature, by the name that the application has given it. */
export type Place = Pick<Match, "kind" | "feature">;

/** Returns `null` for a topic, whose messages have no index, and for secret keys such as those of sessions. */
export function placeOf({ name, methods, isSecret }: Feature): Place | null {
  const [, feature = name, inner] =
    methods === null && /^(.*)\/(jobs|workflow|topic)$/s.exec(name) || [];
  // A queue also reports its only key as secret.
  if (inner ? inner === "topic" : isSecret) return null;
  return { feature, kind: inner === "jobs" ? "job" : inner ? "run" : "object" };
}

/** Returns the match for a key, without its labels; `null` if there is none. It runs no code of the application. */
export async function findKey(
  admin: AdminClient,
  stored: Feature,
  { kind, feature }: Place,
  key: string,
): Promise<Match | null> {
  const match = { kind, feature, key, labels: {} };
  if (!isKey(key) || kind !== "object" && key.length > MAX_ID) return null;
  if (stored.partitions === 0) throw new Error("it has no owners yet");
  if (kind === "object") {
    const { entries } = await admin.run(
      stored,
      partitionOf(key, stored.partitions),
      { kind: "keys", name: key },
    );
    return entries.some((entry) => entry.key === key) ? match : null;
  }
  const ask = (server: string): Promise<unknown> =>
    kind === "job"
      ? jobsOf(admin.scope).scope.request(server, "get", {
        queue: feature,
        id: key,
      })
      : workflowsOf(admin.scope).scope.request(server, "show", {
        workflow: feature,
        id: key,
        count: 0,
        hasData: false,
      });
  const [found] = await admin.retry(
    stored,
    0,
    async (server) => [await ask(server)],
  );
  const { state, cancelled } = propertiesOf(found);
  return found
    ? { ...match, state: cancelled ? "cancelled" : textIn(state) }
    : null;
}
