/**
 * Nodes with jobs or messages send heartbeats to all nodes that store the queue or topic, as any of these may own it
 * next. They show which workers answer now, and which process a node of 0.5.0 is.
 *
 * The workers of each feature are a **part** of their process. The heartbeats of one moment travel as one event that
 * lists their parts. So a feature that has closed gets no jobs just because its process lives.
 */
import type { Scope } from "@devts/node";
import {
  internalsOf,
  listIn,
  type Processes,
  processOf,
  setBounded,
  stringUpTo,
} from "@devts/node/internal";

/** The event of {@linkcode Heartbeats}. */
export interface HeartbeatEvents {
  /** A node has jobs, or has had some recently. The argument names its process. */
  working(process: string): void;
}

interface SharedEvents {
  /** The same for several features: the name of a process, and then the rest of the name of each part. */
  working(names: string[]): void;
}

/** Maximum number of parts of a node that are remembered. The others have to ask for their jobs. */
const MAX_PARTS = 4_096;
/** Maximum number of parts in an event, and length of a name. */
const MAX_LISTED = 256;
const MAX_NAME = 64;
/** Shortest interval between two heartbeats, in ms. */
const INTERVAL = 500;
/** Time after a heartbeat for which its process counts as alive, in ms. */
const FRESH = 1_500;

/** The heartbeats of the processes with workers. */
export class Heartbeats {
  readonly #scope: Scope<HeartbeatEvents>;
  readonly #self: string;
  readonly #shared: SharedHeartbeats;
  /** Time of the last own heartbeat. */
  #sent = -Infinity;

  /** `self` names this process. */
  constructor(scope: Scope<HeartbeatEvents>, self: string) {
    this.#scope = scope;
    this.#self = self;
    this.#shared = internalsOf(scope).node.shared(create, "devts.heartbeats");
  }

  /** Follows the other nodes from now on. */
  listen(processes: Pick<Processes, "heard">): void {
    this.#shared.listen(processes);
    this.#scope.on("working", (part, { from }) => {
      if (isName(part)) this.#shared.heard(from, [part]);
    });
  }

  /** Sends a heartbeat, unless one was just sent. */
  send(): void {
    const now = this.#scope.clock.now();
    if (now - this.#sent < INTERVAL) return;
    this.#sent = now;
    this.#shared.send(this.#self, this.#scope);
  }

  /** Returns true if a process is this one, or has just sent a heartbeat. */
  isAlive(node: string, process: string): boolean {
    return process === this.#self ||
      this.#scope.clock.now() - this.#shared.heardAt(node, process) < FRESH;
  }
}

const isName = stringUpTo(MAX_NAME);

function create(scope: Scope<SharedEvents>): SharedHeartbeats {
  return new SharedHeartbeats(scope);
}

/** The heartbeats of all features of a node. */
class SharedHeartbeats {
  readonly #scope: Scope<SharedEvents>;
  /** For each member, the time of the last heartbeat of each part, in ms. */
  readonly #beats = new Map<string, Map<string, number>>();
  /** The own parts whose heartbeats are about to be sent, with their features. */
  readonly #due = new Map<string, Scope<HeartbeatEvents>>();
  #processes: Pick<Processes, "heard"> | null = null;

  constructor(scope: Scope<SharedEvents>) {
    this.#scope = scope;
    scope.onSystem("leave", ({ member }) => this.#beats.delete(member.id));
    // After a pause of this node, old heartbeats look new.
    scope.onSystem("resume", () => this.#beats.clear());
  }

  listen(processes: Pick<Processes, "heard">): void {
    if (this.#processes) return;
    this.#processes = processes;
    this.#scope.on("working", (names, { from }) => {
      if (internalsOf(this.#scope).isGuest(from)) return;
      const [process = "", ...rests] = listIn(names, 1 + MAX_LISTED).filter(
        isName,
      );
      this.heard(from, rests.map((rest) => process + rest));
    });
  }

  heard(node: string, parts: readonly string[]): void {
    const { clock, members } = this.#scope;
    if (!members.has(node) || parts[0] === undefined) return;
    this.#processes?.heard(node, parts[0]);
    const beats = this.#beats.get(node) ?? new Map<string, number>();
    this.#beats.set(node, beats);
    const now = clock.now();
    for (const part of parts) setBounded(beats, part, now, MAX_PARTS);
  }

  heardAt(node: string, part: string): number {
    return this.#beats.get(node)?.get(part) ?? -Infinity;
  }

  send(part: string, feature: Scope<HeartbeatEvents>): void {
    if (this.#due.size === 0) queueMicrotask(() => this.#flush());
    if (this.#due.set(part, feature).size >= MAX_LISTED) this.#flush();
  }

  /** Ignores failures: without heartbeats, the lease still frees the jobs. */
  #flush(): void {
    const parts = [...this.#due.keys()];
    if (parts.length > 1 && this.#mayShare) {
      const process = processOf(parts[0] ?? "");
      const rests = parts.map((part) => part.slice(process.length));
      this.#scope.emit("working", [process, ...rests]).catch(() => {});
    } else {
      for (const [part, feature] of this.#due) {
        if (!feature.signal.aborted) {
          feature.emit("working", part).catch(() => {});
        }
      }
    }
    this.#due.clear();
  }

  /** `false` for a guest, which has rights to single features. */
  get #mayShare(): boolean {
    const scope = this.#scope;
    return !scope.signal.aborted && !internalsOf(scope).node.isGuest();
  }
}
