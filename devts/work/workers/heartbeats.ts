/**
 * Tells a process that has exited from one that hangs. The links of the first are closed from its end. Those of the
 * second time out, and it may continue. A proxy can close a link, too, so fences and leases remain the guard of safety.
 *
 * Heartbeats tell which process a node is. Nodes with jobs send them to all nodes that store the queue, as any of
 * these may own it next.
 */
import type { Scope } from "@devts/node";
import { internalsOf, setBounded } from "@devts/node/internal";

/** The event of {@linkcode Heartbeats}. */
export interface HeartbeatEvents {
  /** A node has jobs, or has had some recently. The argument names its process. */
  working(process: string): void;
}

/** Shortest interval between two heartbeats, in ms. */
const INTERVAL = 500;
/** Time after a heartbeat for which its process counts as alive, in ms. */
const FRESH = 1_500;
/**
 * Time after its last heartbeat within which an exited process has left the cluster, in ms. It decides only if this
 * node has seen no link close, as with a router that links no two nodes directly.
 */
const LEAVES_WITHIN = 3_000;
/** Maximum number of exited processes that are remembered. */
const MAX_EXITED = 1_000;

/** The heartbeats of the processes with workers. */
export class Heartbeats {
  readonly #scope: Scope<HeartbeatEvents>;
  readonly #self: string;
  readonly #exited = new Map<string, true>();
  readonly #listeners = new Set<(process: string) => void>();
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
  listen(): void {
    const { clock, members } = this.#scope;
    this.#scope.on("working", (process, { from }) => {
      this.#exited.delete(process);
      if (members.has(from)) {
        this.#beats.set(from, { process, at: clock.now() });
      }
    });
    this.#scope.onSystem("leave", ({ member: { id }, reason }) => {
      const beat = this.#beats.get(id);
      this.#beats.delete(id);
      if (!beat) return;
      if (reason === "failed" && this.#wasSilent(id, beat.at)) return;
      setBounded(this.#exited, beat.process, true, MAX_EXITED);
      for (const listener of this.#listeners) listener(beat.process);
    });
    // After a pause of this node, old heartbeats look new.
    this.#scope.onSystem("resume", () => {
      this.#beats.clear();
      this.#exited.clear();
    });
  }

  /** Returns true if a node that has just failed may still run. */
  #wasSilent(node: string, beatAt: number): boolean {
    const closedAt = internalsOf(this.#scope).node.linkClosedAt(node);
    // A heartbeat after the end of the link came through other nodes.
    if (closedAt !== null && closedAt >= beatAt) return false;
    return this.#scope.clock.now() - beatAt > LEAVES_WITHIN;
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

  /** Returns true if a process has exited. */
  hasExited(process: string): boolean {
    return this.#exited.has(process);
  }

  /** Calls back with each process that exits, until the signal aborts. */
  onExit(listener: (process: string) => void, signal: AbortSignal): void {
    if (signal.aborted) return;
    this.#listeners.add(listener);
    signal.addEventListener("abort", () => this.#listeners.delete(listener));
  }
}
