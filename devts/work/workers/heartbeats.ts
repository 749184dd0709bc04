/**
 * Nodes with jobs or messages send heartbeats to all nodes that store the queue or topic, as any of these may own it
 * next. They show which workers answer now, and which process a node of 0.5.0 is.
 */
import type { Scope } from "@devts/node";
import type { Processes } from "@devts/node/internal";

/** The event of {@linkcode Heartbeats}. */
export interface HeartbeatEvents {
  /** A node has jobs, or has had some recently. The argument names its process. */
  working(process: string): void;
}

/** Shortest interval between two heartbeats, in ms. */
const INTERVAL = 500;
/** Time after a heartbeat for which its process counts as alive, in ms. */
const FRESH = 1_500;

/** The heartbeats of the processes with workers. */
export class Heartbeats {
  readonly #scope: Scope<HeartbeatEvents>;
  readonly #self: string;
  /** The last heartbeats by node, with their times in ms. */
  readonly #beats = new Map<
    string,
    { readonly process: string; readonly at: number }
  >();
  /** Time of the last own heartbeat. */
  #sent = -Infinity;

  /** `self` names this process. */
  constructor(scope: Scope<HeartbeatEvents>, self: string) {
    this.#scope = scope;
    this.#self = self;
  }

  /** Follows the other nodes from now on. */
  listen(processes: Pick<Processes, "heard">): void {
    const { clock, members } = this.#scope;
    this.#scope.on("working", (process, { from }) => {
      if (!members.has(from)) return;
      processes.heard(from, process);
      this.#beats.set(from, { process, at: clock.now() });
    });
    this.#scope.onSystem(
      "leave",
      ({ member }) => this.#beats.delete(member.id),
    );
    // After a pause of this node, old heartbeats look new.
    this.#scope.onSystem("resume", () => this.#beats.clear());
  }

  /** Sends a heartbeat, unless one was just sent. */
  send(): void {
    const now = this.#scope.clock.now();
    if (now - this.#sent < INTERVAL) return;
    this.#sent = now;
    // Without heartbeats, the lease still frees the jobs.
    this.#scope.emit("working", this.#self).catch(() => {});
  }

  /** Returns true if a process is this one, or has just sent a heartbeat. */
  isAlive(node: string, process: string): boolean {
    if (process === this.#self) return true;
    const beat = this.#beats.get(node);
    return beat?.process === process &&
      this.#scope.clock.now() - beat.at < FRESH;
  }
}
