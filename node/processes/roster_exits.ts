/**
 * Finds the processes of a database that have exited, also if this node has never met them. A late heartbeat proves
 * nothing, so each verdict needs a second fact: the process has closed its connection or its port, or has no row.
 */
import type { NodeInternals } from "../behaviours/node_internals.ts";
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { setBounded } from "../common/bounded.ts";
import type { StoredRun } from "../database/backend.ts";
import type { DatabaseConnection } from "../database/connection.ts";
import { MAX_ADDRESSES } from "../database/discovery.ts";
import { MAX_GAP, type Runs, TTL } from "../database/roster.ts";
import { isRecorded, processOf } from "../behaviours/process_names.ts";

/** Maximum number of processes that are followed. */
const MAX_FOLLOWED = 10_000;
/** Age of the last heartbeat from which a process is presumed dead, if no fact could show its exit, in ms. */
const PRESUMED_AFTER = 2 * TTL;

/** Is told what the roster shows. */
export interface Verdicts {
  /** Returns true if a process is a member of the cluster. */
  isMember(process: string): boolean;
  exited(process: string): void;
  lives(process: string): void;
}

interface Followed {
  /** When this node first knew of it, in ms. An earlier answer of the database may lack it. */
  readonly since: number;
  /** `true` if a feature waits for it. Only then are its addresses dialled: others may have them by now. */
  isAsked: boolean;
  /** When it was last seen overdue with an open connection, in ms. */
  connectedAt: number;
  /** The result of dialling its addresses since its last heartbeat. */
  port: "unknown" | "dialled" | "closed";
}

/** Follows the processes on the roster of a database. */
export class RosterExits {
  readonly #scope: Pick<Scope, "clock" | "signal">;
  readonly #node: NodeInternals;
  readonly #connection: DatabaseConnection;
  readonly #verdicts: Verdicts;
  readonly #followed = new Map<string, Followed>();
  /** How the connections of this node reach the database. The others are taken to use the same way. */
  #way: "unknown" | "asked" | "direct" | "proxied" = "unknown";

  constructor(
    scope: Pick<Scope, "clock" | "signal">,
    connection: DatabaseConnection,
    verdicts: Verdicts,
  ) {
    this.#scope = scope;
    this.#node = internalsOf(scope).node;
    this.#connection = connection;
    this.#verdicts = verdicts;
    connection.roster.follow({ heard: () => this.#check() }, scope.signal);
  }

  /** Follows a process that has work, also if the roster lacks it. */
  ask(process: string): void {
    if (isRecorded(process)) {
      this.#follow(process, this.#scope.clock.now()).isAsked = true;
    }
  }

  /** Returns true if a process has long been silent, and has neither a port nor a connection of its own that could close. */
  isPresumedDead(process: string): boolean {
    const { roster, isRelayed } = this.#connection;
    const { runs } = roster;
    if (!isRelayed || !runs?.isSteady || this.#verdicts.isMember(process)) {
      return false;
    }
    if (this.#way === "unknown") void this.#findWay();
    const rows = runs.rows.filter(({ run }) => processOf(run) === process);
    return this.#way === "proxied" && rows.length > 0 &&
      rows.every(({ age }) => age >= PRESUMED_AFTER);
  }

  async #findWay(): Promise<void> {
    this.#way = "asked";
    try {
      this.#way = await this.#connection.backend.isProxied?.()
        ? "proxied"
        : "direct";
    } catch {
      // The heartbeats report an outage.
      this.#way = "unknown";
    }
  }

  #follow(process: string, since: number): Followed {
    const known = this.#followed.get(process);
    if (known) return known;
    const followed: Followed = {
      since,
      isAsked: false,
      connectedAt: -Infinity,
      port: "unknown",
    };
    setBounded(this.#followed, process, followed, MAX_FOLLOWED);
    return followed;
  }

  #check(): void {
    const { runs } = this.#connection.roster;
    if (runs === null) return;
    const rows = Map.groupBy(runs.rows, ({ run }) => processOf(run));
    for (const process of rows.keys()) this.#follow(process, runs.asked);
    for (const [process, followed] of this.#followed) {
      const own = rows.get(process) ?? [];
      if (own.some(({ age }) => age < MAX_GAP)) {
        followed.port = "unknown";
        // The last heartbeat of one that has just exited is recent, too.
        if (this.#verdicts.isMember(process)) this.#verdicts.lives(process);
      } else if (this.#hasExited(process, followed, own, runs)) {
        if (own.length === 0) this.#followed.delete(process);
        this.#verdicts.exited(process);
      }
    }
  }

  #hasExited(
    process: string,
    followed: Followed,
    rows: readonly StoredRun[],
    { asked, isSteady }: Runs,
  ): boolean {
    if (asked < followed.since) return false;
    // A member may have lost only the database. On the relay, it has then lost its links too.
    const isMember = this.#verdicts.isMember(process);
    if (isMember && !this.#connection.isRelayed) return false;
    const connected = rows.find(({ isConnected }) => isConnected);
    // After a pause, a process gives up its statements, and with them its connections.
    if (!connected) return isSteady && asked - followed.connectedAt >= MAX_GAP;
    followed.connectedAt = asked;
    // The relay also links servers whose ports are out of reach.
    if (isMember) return false;
    // Behind a pooler, the connection outlives the process.
    if (followed.isAsked && followed.port === "unknown") {
      void this.#knock(followed, connected);
    }
    return followed.port === "closed";
  }

  async #knock(
    followed: Followed,
    { id, addresses }: StoredRun,
  ): Promise<void> {
    followed.port = "dialled";
    if (addresses.length === 0 || this.#node.isLinkedByRouter) return;
    const answers = await Promise.all(
      addresses.slice(0, MAX_ADDRESSES).map((one) =>
        this.#node.isVacant(id, one)
      ),
    );
    const isClosed = answers.every(Boolean);
    if (!isClosed || followed.port !== "dialled") return;
    followed.port = "closed";
    if (!this.#scope.signal.aborted) this.#check();
  }
}
