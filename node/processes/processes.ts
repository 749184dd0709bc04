/**
 * Tells a process that has exited from one that is silent. Work of the first resumes at once. The second may continue,
 * so it keeps its work until its lease ends. `README.md` lists the sources of these facts.
 */
import { listIn, stringUpTo } from "../common/shapes.ts";
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { setBounded } from "../common/bounded.ts";
import { connectionOf } from "../database/connection.ts";
import type { Storage } from "../storage/types.ts";
import {
  isRecorded,
  newPartName,
  processName,
  processOf,
} from "../behaviours/process_names.ts";
import { readPredecessors } from "./predecessors.ts";
import { RosterExits } from "./roster_exits.ts";

/** Maximum number of processes that are remembered: of those that have exited, and of the others. */
const MAX_PROCESSES = 10_000;
/** Maximum length of a name, and number of names in an event. */
const MAX_NAME = 64;
const MAX_NAMES = 100;
/** Ends the name of a part that uses no database. That a roster lacks its process then proves nothing. */
const UNLISTED = "-";

/** What a node knows of the processes that use a storage. A name is that of a process, or of a part of it. */
export interface Processes {
  /** The name of this process. */
  readonly self: string;
  /** Returns a new name for a part of this process. */
  newName(): string;
  /** Returns true if a process is known to have exited. Otherwise, `onExit` reports it once that is known. */
  hasExited(name: string): boolean;
  /** Returns true if a process has been silent for some seconds, and no fact could ever show its exit. */
  isPresumedDead(name: string): boolean;
  /** Calls back with each process that exits, until the signal aborts. */
  onExit(listener: (process: string) => void, signal: AbortSignal): void;
  /** Notes that a node has just shown itself to be a process. */
  heard(node: string, name: string): void;
}

/** Returns the processes of a feature with a storage; by default, that of the node. */
export function processesOf(scope: object, storage?: Storage): Processes {
  const { node } = internalsOf(scope);
  return node.shared(create, "devts.processes").of(storage ?? node.storage);
}

interface Events {
  /** Names the process of the sender, and those that had its storages before. `asks` for the same of the receiver. */
  hello(data: { process: string; before: string[]; asks: boolean }): void;
  /** These processes have closed their links to the sender, and have left the cluster. */
  closed(processes: string[]): void;
}

function create(scope: Scope<Events>): Registry {
  return new Registry(scope);
}

/** A process that has shown itself. */
interface Known {
  readonly node: string;
  /** When it last showed itself, in ms. */
  heardAt: number;
  /** `true` if it has closed its link to another node since. */
  hasClosed: boolean;
}

/** The facts that all features of a node share. */
class Registry {
  readonly #scope: Scope<Events>;
  readonly #self: string;
  readonly #known = new Map<string, Known>();
  readonly #exited = new Map<string, true>();
  /** The process of each node that has said hello. */
  readonly #current = new Map<string, string>();
  /** The members that have said hello since they joined. */
  readonly #met = new Set<string>();
  readonly #before: string[] = [];
  readonly #listeners = new Set<(process: string) => void>();
  readonly #views = new Map<Storage | undefined, Processes>();

  constructor(scope: Scope<Events>) {
    const internals = internalsOf(scope);
    this.#scope = scope;
    this.#self = processName(scope);
    scope.on("hello", (data, { from }) => {
      if (!internals.isGuest(from)) this.#hello(from, data);
    });
    scope.on("closed", (processes, { from }) => {
      if (!internals.isGuest(from)) this.#closed(namesIn(processes));
    });
    const greet = (id: string): void => {
      if (!this.#met.has(id)) this.#greet(id, true);
    };
    internals.node.followHandlers(greet, scope.signal);
    scope.onSystem("join", ({ id }) => greet(id));
    for (const id of scope.members.keys()) greet(id);
    scope.onSystem(
      "leave",
      ({ member: { id }, reason }) => this.#left(id, reason === "failed"),
    );
    // While this node was paused, others may have closed their links to it.
    scope.onSystem("resume", () => {
      for (const known of this.#known.values()) known.heardAt = Infinity;
      this.#met.clear();
      for (const id of scope.members.keys()) greet(id);
    });
  }

  of(storage: Storage | undefined): Processes {
    const view = this.#views.get(storage) ?? this.#viewOf(storage);
    this.#views.set(storage, view);
    return view;
  }

  #viewOf(storage: Storage | undefined): Processes {
    const scope = this.#scope;
    const connection = connectionOf(scope, storage);
    const roster = connection && new RosterExits(scope, connection, {
      isMember: (process) => this.#isMember(process),
      exited: (process) => this.#exit(process),
      lives: (process) => void this.#exited.delete(process),
    });
    if (storage && !connection) {
      const inherited = this.#inherit(storage);
      scope.defer(() => inherited);
    }
    return {
      self: this.#self,
      newName: () => newPartName(scope) + (connection ? "" : UNLISTED),
      hasExited: (name) => {
        const process = processOf(name);
        if (this.#exited.has(process)) return true;
        const isListed = !name.endsWith(UNLISTED);
        if (isListed && process !== this.#self) roster?.ask(process);
        return false;
      },
      isPresumedDead: (name) =>
        roster?.isPresumedDead(processOf(name)) ?? false,
      onExit: (listener, signal) => {
        if (signal.aborted) return;
        this.#listeners.add(listener);
        const remove = (): void => void this.#listeners.delete(listener);
        signal.addEventListener("abort", remove);
      },
      heard: (node, name) => {
        if (isName(name)) this.#heard(node, processOf(name));
      },
    };
  }

  async #inherit(storage: Storage): Promise<void> {
    const before = await readPredecessors(this.#scope, storage, this.#self);
    if (before.length === 0) return;
    this.#before.push(...before);
    this.#succeeded(before);
    for (const id of this.#scope.members.keys()) this.#greet(id, false);
  }

  #greet(id: string, asks: boolean): void {
    const scope = this.#scope;
    const internals = internalsOf(scope);
    const isPeer = scope.members.has(id) && !internals.isGuest(id) &&
      internals.handles(id, "hello");
    if (!isPeer || scope.signal.aborted) return;
    const hello = { process: this.#self, before: this.#before, asks };
    // Without it, leases still free the work.
    scope.send(id, "hello", hello).catch(() => {});
  }

  #hello(node: string, data: Parameters<Events["hello"]>[0]): void {
    if (!isName(data?.process)) return;
    const { process, before, asks } = data;
    const last = this.#current.get(node);
    setBounded(this.#current, node, process, MAX_PROCESSES);
    if (this.#scope.members.has(node)) this.#met.add(node);
    this.#heard(node, process);
    if (last !== undefined && last !== process) this.#exit(last);
    this.#succeeded(namesIn(before));
    if (asks === true) this.#greet(node, false);
  }

  #heard(node: string, process: string): void {
    if ((this.#known.get(process)?.node ?? node) !== node) return;
    this.#exited.delete(process);
    const known = { node, heardAt: this.#scope.clock.now(), hasClosed: false };
    setBounded(this.#known, process, known, MAX_PROCESSES);
  }

  /** Others have the storages of these processes. A member may have closed only a feature, or have a copy of a file. */
  #succeeded(processes: readonly string[]): void {
    for (const one of processes) if (!this.#isMember(one)) this.#exit(one);
  }

  #closed(processes: readonly string[]): void {
    for (const process of processes) {
      const known = this.#known.get(process);
      if (known && this.#isMember(process)) {
        known.hasClosed = true;
        // If only that link has failed, the answer takes the report back.
        this.#greet(known.node, true);
      } else this.#exit(process);
    }
  }

  #left(id: string, hasFailed: boolean): void {
    this.#met.delete(id);
    const closedAt = internalsOf(this.#scope).node.linkClosedAt(id);
    const closed: string[] = [];
    for (const [process, { node, heardAt, hasClosed }] of this.#known) {
      if (node !== id) continue;
      // What it has sent after the end of the link came through other nodes.
      const isClosed = closedAt !== null && closedAt >= heardAt;
      if (hasFailed && isClosed) closed.push(process);
      if (hasFailed && !isClosed && !hasClosed) continue;
      this.#known.delete(process);
      this.#exit(process);
    }
    // With some routers, only a few nodes had a link to it.
    if (closed.length > 0) this.#scope.emit("closed", closed).catch(() => {});
  }

  #isMember(process: string): boolean {
    const node = this.#known.get(process)?.node;
    if (node === undefined || !this.#scope.members.has(node)) return false;
    return !isRecorded(process) ||
      (this.#current.get(node) ?? process) === process;
  }

  #exit(process: string): void {
    if (process === this.#self || this.#exited.has(process)) return;
    setBounded(this.#exited, process, true, MAX_PROCESSES);
    for (const listener of [...this.#listeners]) listener(process);
  }
}

const isName = stringUpTo(MAX_NAME);

function namesIn(value: unknown): string[] {
  return listIn(value, MAX_NAMES).filter(isName);
}
