/**
 * Refuses a server that starts with an old copy of its storage. Its votes and replicas would count towards majorities
 * although they lack what it has acknowledged.
 *
 * The storage has a revision, which rises after commits. A server tells the others a revision only once that is
 * stored, so a storage that opens with a lower one has gone back. The others keep revisions in memory: after a stop of
 * all servers, any set of copies is admitted.
 *
 * A file that itself shows a loss may be replaced with an empty one, as a lost disk is. That is safe only while no other
 * server needs the same, so all other voters must be ready.
 */
import { pause } from "@devts/routing/clock";
import { stringUpTo } from "../common/shapes.ts";
import { processName } from "../behaviours/process_names.ts";
import type { Scope } from "../behaviours/scope.ts";
import { hasInternals, internalsOf } from "../behaviours/scope_internals.ts";
import { setBounded } from "../common/bounded.ts";
import { propertiesOf } from "../common/properties.ts";
import type { Storage, StoredTable } from "../storage/types.ts";
import { Reader, Writer } from "../wire/bytes.ts";
import { CoordinationError } from "./errors.ts";

/** Name of the behaviour that all features of a node share, and of its table. No guest has a right to it. */
const SERVICE = "devts.revision";
/** Minimum interval between two revisions, in ms. */
const INTERVAL = 100;
/** Time that a server has to announce its events, and to answer, in ms. */
const TIMEOUT = 2_000;
/** Interval at which a server looks for that announcement, in ms. */
const POLL = 20;
/** Time for which a server whose file has lost commits waits for the other voters, in ms. */
const REFILL_WAIT = 30_000;
/** Maximum number of other servers that are remembered, and of messages that wait for their answers. */
const MAX_SERVERS = 1_024;
const MAX_WAITING = 16_384;
/** Maximum length of the name of a process. */
const MAX_NAME = 64;

export const OLD_COPY =
  "this node has started with an old copy of its file, which lacks writes that it has acknowledged. Put its newest file back, or start it with an empty one, which the other servers fill. To go back to a backup, stop all servers, put back the copy of each, and pass `acceptLoss`";

/** The state of a storage. */
interface Mark {
  /** The process that found the storage empty. Revisions of different origins are not compared. */
  readonly origin: string;
  readonly revision: number;
}

interface Report extends Mark {
  readonly process: string;
  /** The revision with which that process began. */
  readonly opened: number;
}

interface CopyEvents {
  /** Replies with false if the storage of the sender has gone back. */
  report(report: Report): boolean;
  /** Replies with true if this server has opened its storage, and has started. */
  sound(): boolean;
}

/** Returns the check of a node, or `null` unless the node has a storage and several voters. */
export function copyCheckOf(scope: object): CopyCheck | null {
  if (!hasInternals(scope)) return null;
  const { node } = internalsOf(scope);
  const { storage, voters = [] } = node;
  return storage && voters.length > 1
    ? node.shared(
      (own: Scope<CopyEvents>) => new CopyCheck(own, storage),
      SERVICE,
    )
    : null;
}

/** The revision of this server's storage, and those of the others. */
class CopyCheck {
  /** The tables that the other servers can fill again, as they have at least three replicas. */
  readonly replicated = new Set<string>([SERVICE]);
  readonly #scope: Scope<CopyEvents>;
  readonly #opening: Promise<void>;
  readonly #others = new Map<string, Omit<Report, "opened">>();
  /** The servers that know no later revision, are being asked, or have not announced that they can be asked. */
  readonly #verdicts = new Map<string, true | "unasked" | Promise<boolean>>();
  #table: StoredTable | null = null;
  /** `null` until the table is open. If that fails, the features report it. */
  #own: Report | null = null;
  #waiting = 0;
  #hasChanged = false;
  #isRevising = false;
  #isRefused = false;

  constructor(scope: Scope<CopyEvents>, storage: Storage) {
    const internals = internalsOf(scope);
    const { node } = internals;
    this.#scope = scope;
    node.canRefill = (open, stored) => this.#canRefill(open, stored);
    this.#opening = this.#open(storage).catch(() => {});
    internals.neverAwait("report");
    scope.on(
      "report",
      (report, { from }) => internals.isGuest(from) || this.#note(from, report),
    );
    scope.on("sound", () => node.start.isReady && this.#own !== null);
    node.followHandlers((id) => {
      if (this.#verdicts.get(id) === "unasked") this.#verdicts.delete(id);
      this.#verdictOf(id);
    }, scope.signal);
    // It may come back as another process, which knows no revision.
    scope.onSystem("leave", ({ member }) => this.#verdicts.delete(member.id));
    node.start.checks.add(async () => {
      await this.#opening;
      await Promise.all((node.voters ?? []).map((id) => this.#verdictOf(id)));
    });
    scope.defer(async () => {
      await this.#opening;
      await this.#table?.close();
    });
  }

  /** Returns true if this server may exchange votes and replicas with a node. Otherwise, the message counts as lost. */
  admits(id: string): boolean | Promise<boolean> {
    const verdict = this.#verdictOf(id);
    if (typeof verdict === "boolean") return verdict;
    if (this.#waiting >= MAX_WAITING) return false;
    this.#waiting++;
    return verdict.finally(() => this.#waiting--);
  }

  /** Notes a commit, which copies from before it lack. */
  changed(): void {
    this.#hasChanged = true;
    if (!this.#isRevising) this.#revise();
  }

  async #open(storage: Storage): Promise<void> {
    const scope = this.#scope;
    const { cluster, logger } = scope;
    const process = processName(scope);
    const table = this.#table = await storage.open(
      { cluster, name: SERVICE },
      logger,
    );
    const [row] = (await Array.fromAsync(table.read())).flat();
    const reader = row?.value ? new Reader(row.value) : null;
    const origin = reader?.text() ?? process;
    let revision = reader?.u48() ?? 0;
    if (internalsOf(scope).node.acceptLoss) {
      // Revisions rise more slowly than the time of day, so this one is above the lost ones.
      revision = Math.max(revision, Math.floor(scope.wallClock()));
    } else if (reader?.u8() === 1) return this.#refuse();
    // After a crash, a read may return a row that is not on the disk.
    await this.#store({ origin, revision });
    this.#own = { origin, revision, process, opened: revision };
  }

  async #canRefill(
    open: ReadonlySet<string>,
    stored: string[],
  ): Promise<boolean> {
    const scope = this.#scope;
    const { clock, signal, logger } = scope;
    const { voters = [] } = internalsOf(scope).node;
    const others = voters.filter((id) => id !== scope.id);
    // The former processes, and the results that wait for a queue, only help after a restart.
    const mayGo = (name: string): boolean =>
      name === "devts.processes" ||
      this.replicated.has(name.replace(/\/results$/, "/jobs")) ||
      this.replicated.has(name);
    const isReplicated = (): boolean =>
      voters.length > 2 && voters.includes(scope.id) &&
      open.values().every(mayGo);
    const isSound = (id: string): Promise<boolean> =>
      scope.request(id, "sound", undefined, { timeout: TIMEOUT })
        .then((answer) => answer === true, () => false);
    if (isReplicated()) {
      logger.warn("its file has lost commits; waits for the other voters");
    }
    const end = clock.now() + REFILL_WAIT;
    while (isReplicated() && clock.now() < end && !signal.aborted) {
      const answers = await Promise.all(others.map(isSound));
      // A feature that this process has not opened may be on no other disk.
      if (answers.every(Boolean) && stored.every(mayGo)) return isReplicated();
      await pause(clock, INTERVAL, signal);
    }
    return false;
  }

  async #store({ origin, revision }: Mark): Promise<void> {
    const writer = new Writer(128);
    writer.text(origin);
    writer.u48(revision);
    writer.u8(Number(this.#isRefused));
    await this.#table?.commit([{ key: "", value: writer.view() }]);
  }

  async #revise(): Promise<void> {
    const { clock, signal } = this.#scope;
    this.#isRevising = true;
    await this.#opening;
    while (this.#own && this.#hasChanged && !signal.aborted) {
      this.#hasChanged = false;
      const next = { ...this.#own, revision: this.#own.revision + 1 };
      const isStored = await this.#store(next).then(() => true, () => false);
      if (isStored && !signal.aborted && !this.#isRefused) {
        this.#own = next;
        this.#scope.emit("report", next).catch(() => {});
      }
      await pause(clock, INTERVAL, signal);
    }
    this.#isRevising = false;
  }

  /** Remembers the revision of another server. Returns false if an earlier process has stored a later one. */
  #note(id: string, report: unknown): boolean {
    const { origin, process, revision, opened } = propertiesOf(report);
    if (
      !isName(origin) || !isName(process) || typeof revision !== "number" ||
      typeof opened !== "number"
    ) return true;
    const known = this.#others.get(id);
    if (known?.origin === origin) {
      if (known.process !== process && known.revision > opened) return false;
      if (known.revision > revision) return true;
    }
    setBounded(this.#others, id, { origin, process, revision }, MAX_SERVERS);
    return true;
  }

  #verdictOf(id: string): boolean | Promise<boolean> {
    if (this.#isRefused) return false;
    const known = this.#verdicts.get(id);
    if (known) return known === "unasked" || known;
    const { node } = internalsOf(this.#scope);
    if (!this.#isWitness(id) && !node.isUnannounced(id)) return true;
    const verdict = this.#ask(id).catch(() => false).then((isAdmitted) => {
      if (this.#verdicts.get(id) !== verdict) return isAdmitted;
      if (isAdmitted) this.#verdicts.set(id, this.#isWitness(id) || "unasked");
      else this.#verdicts.delete(id);
      return isAdmitted;
    });
    setBounded(this.#verdicts, id, verdict, MAX_SERVERS);
    return verdict;
  }

  #isWitness(id: string): boolean {
    const internals = internalsOf(this.#scope);
    return id !== this.#scope.id && internals.handles(id, "report") &&
      !internals.isGuest(id);
  }

  async #ask(id: string): Promise<boolean> {
    const scope = this.#scope;
    const { clock, signal } = scope;
    const { node } = internalsOf(scope);
    const end = clock.now() + TIMEOUT;
    await this.#opening;
    while (node.isUnannounced(id) && clock.now() < end && !signal.aborted) {
      await pause(clock, POLL, signal);
    }
    const own = this.#own;
    if (own && this.#isWitness(id) && !node.acceptLoss && !signal.aborted) {
      const answer = await scope.request(id, "report", own, {
        timeout: TIMEOUT,
      });
      if (answer === false) await this.#refuse();
    }
    return !this.#isRefused;
  }

  /** Closes the node: as a member, it would keep its partitions. */
  async #refuse(): Promise<void> {
    if (this.#isRefused) return;
    this.#isRefused = true;
    this.#scope.logger.error(OLD_COPY);
    // A server that is restarted again and again would outlast the memory of the others.
    const stored = this.#own && this.#store(this.#own).catch(() => {});
    const error = new CoordinationError("closed", `Cannot start: ${OLD_COPY}`);
    internalsOf(this.#scope).node.refuse(error);
    await stored;
  }
}

const isName = stringUpTo(MAX_NAME);
