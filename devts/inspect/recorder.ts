/**
 * Records a cluster while no dashboard is open. The inspected node with the lowest id reads the cluster at
 * intervals, and sends the sample to the others. So the cost does not grow with the number of nodes that serve
 * dashboards, all show the same past, and that outlasts a rolling deploy. If samples cease, the next node takes over.
 */
import type { Scope } from "@devts/node";
import { internalsOf, propertiesOf } from "@devts/node/internal";
import type { Backlog } from "./backlogs.ts";
import { isCommand } from "./commands.ts";
import { type KnownNode, Profiles } from "./profiles.ts";
import { type Sample, sampleOf, Trends } from "./trends.ts";

/** Interval of samples, in ms. */
const INTERVAL = 15_000;
/** Time by which each further node waits longer, in ms, and the rank from which all wait the same. */
const STAGGER = 7_000;
const MAX_RANK = 4;
/** Time from a join to the sample that has the profile of the new node, in ms. */
const AFTER_JOIN = 2_000;
/** Time that another node has to send the past, in ms. */
const TIMEOUT = 2_000;

interface Recording {
  readonly samples: readonly Sample[];
  readonly nodes: readonly KnownNode[];
}

/** The events between inspected nodes. */
export interface RecorderEvents {
  /** Has the newest sample, and the present nodes. */
  sample(recording: Recording): void;
  /** Returns all samples and nodes. */
  past(): Recording;
}

/** The recent past of a cluster. */
export interface Recorder {
  readonly trends: Trends;
  readonly profiles: Profiles;
  /** Fetches the earlier samples and nodes from other servers, until one has answered. Never rejects. */
  catchUp(): Promise<void>;
  /** Starts to record, unless it has. Its timer keeps the process alive, so a node that is not in use must not call it. */
  start(): void;
}

/** Returns a recorder that starts once the node is ready. `read` returns the present backlogs, and updates the profiles. */
export function recorderOf<E extends RecorderEvents>(
  scope: Scope<E>,
  read: () => Promise<readonly Backlog[]>,
): Recorder;
export function recorderOf(
  scope: Scope<RecorderEvents>,
  read: () => Promise<readonly Backlog[]>,
): Recorder {
  const { clock, draining } = scope;
  const internals = internalsOf(scope);
  const trends = new Trends(clock);
  const profiles = new Profiles(scope);
  let hasCaughtUp = false;
  let cancel = (): void => {};
  /** Time of the next sample of this node, in ms. */
  let due = Infinity;

  /** Returns the other inspected servers that record, too. */
  function others(): string[] {
    const without = internals.nodesWithout("past");
    return [...scope.members.keys()].filter((id) =>
      !without.has(id) && !isCommand(id) && !internals.isGuest(id)
    );
  }

  function adopt(recording: unknown): void {
    const { samples, nodes } = propertiesOf(recording);
    trends.add(samples);
    profiles.adopt(nodes);
  }

  async function catchUp(): Promise<void> {
    if (hasCaughtUp) return;
    // Members are in the order of their joins, and the first ones tend to be the oldest.
    const asked = others().slice(0, 3).map(async (id) => {
      adopt(await scope.request(id, "past", undefined, { timeout: TIMEOUT }));
      hasCaughtUp = true;
    });
    await Promise.allSettled(asked);
  }

  /** Returns the time of a sample that is due after `delay` ms, once the nodes with lower ids have had their turn. */
  function timeAfter(delay: number): number {
    const rank = others().filter((id) => id < scope.id).length;
    return clock.now() + delay + Math.min(rank, MAX_RANK) * STAGGER;
  }

  function plan(time: number): void {
    cancel();
    if (draining.aborted || isCommand(scope.id)) return;
    due = time;
    cancel = clock.after(Math.max(0, time - clock.now()), () => {
      plan(timeAfter(INTERVAL));
      // It fails only while the node closes.
      if (!internals.isGuest(scope.id)) record().catch(() => {});
    });
  }

  function start(): void {
    if (due === Infinity) plan(timeAfter(AFTER_JOIN));
  }

  async function record(): Promise<void> {
    const samples = [sampleOf(await read())];
    trends.add(samples);
    if (draining.aborted || others().length === 0) return;
    const nodes = profiles.all().filter(({ goneFor }) => goneFor === null);
    await scope.emit("sample", { samples, nodes });
  }

  scope.on("past", () => ({ samples: trends.all(), nodes: profiles.all() }));
  scope.on("sample", (recording, { from }) => {
    if (from === scope.id || internals.isGuest(from)) return;
    adopt(recording);
    if (from < scope.id) plan(timeAfter(INTERVAL));
    catchUp();
  });
  scope.onSystem("join", ({ id }) => {
    if (!isCommand(id)) plan(Math.min(due, timeAfter(AFTER_JOIN)));
  });
  draining.addEventListener("abort", () => cancel());
  scope.onSystem("ready", start);
  return { trends, profiles, catchUp, start };
}
