/** A database in memory and virtual time, with the rules of the schema in PostgreSQL. */
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { observer } from "../objects/invariants/observer.ts";
import {
  compareVersions,
  NO_VERSION,
} from "../objects/wire/object_versions.ts";
import {
  type Answer,
  type Head,
  isOk,
  type Term,
} from "../objects/wire/replica.ts";
import {
  Contents,
  type Partition,
  RefusalError,
  type SchemaFault,
} from "./_contents.ts";
import { Instance } from "./instance.ts";
import { SharedLease } from "./shared_lease.ts";
import { compareText } from "../storage/sorted_rows.ts";
import type {
  BackendContext,
  DatabaseBackend,
  DatabaseReplica,
  Outage,
} from "./backend.ts";
import { memoryLabels } from "./_labels.ts";
import { EMPTY_OUTBOX } from "./_outbox.ts";

const OK = { ok: true } as const;
const NO_HEAD: Head = { version: NO_VERSION, size: 0, alarm: 0 };

type Work<T> = (contents: Contents) => T;

/** The database at the address that the nodes have. */
export class MemoryDatabase {
  /** Nodes that cannot reach it. */
  readonly cutOff = new Set<string>();
  /** Nodes that still reach an old primary, which cannot commit. */
  readonly atOldPrimary = new Map<string, Contents>();
  /** Runs whose connections have closed. A test that kills a node adds them, unless there is a pooler. */
  readonly disconnected = new Set<string>();
  /** Time for which the heartbeats of a node wait for their commit, in ms. */
  readonly commitDelays = new Map<string, number>();
  /** Planted faults. */
  readonly faults = new Set<SchemaFault>();
  /** The primary. Assign a copy for a restart, a failover or a restore. */
  contents = new Contents(this.faults);
  /** Time by which its clock is ahead, in ms. */
  skew = 0;
  /** Time of each way to it, in ms. */
  latency: number;
  /** Further time that the writes of objects take to reach it, in ms, by their node. */
  readonly slowWrites = new Map<string, number>();
  /** With a source of randomness, a tenth of the statements, and of their answers, are up to 3 s late. */
  slowsAt: (() => number) | null = null;
  /** Number of statements so far. */
  statements = 0;
  /** The nodes that have replaced their connections. */
  readonly reconnected: string[] = [];
  readonly #clock: Pick<Clock, "now">;
  #marks = 0;

  constructor(clock: Pick<Clock, "now">, latency = 1) {
    this.#clock = clock;
    this.latency = latency;
  }

  /** Adds the heartbeat of a node that does not run. */
  addStale(id: string, addresses: readonly string[], age: number): void {
    const at = this.#now() - age;
    this.contents.members.set(id, { id, run: id, addresses, at });
    this.disconnected.add(id);
  }

  /** Closes the connections of a node. */
  disconnect(node: string): void {
    for (const { id, run } of this.contents.members.values()) {
      if (id === node) this.disconnected.add(run);
    }
  }

  /** Returns the backend of a node. The classes may have a planted fault. */
  connect(
    context: BackendContext,
    Class = Instance,
    Lease = SharedLease,
  ): DatabaseBackend & { readonly lease: SharedLease } {
    const { id, clock } = context;
    const title = "the test database";
    const travel = (): Promise<void> =>
      new Promise((done) =>
        void clock.after(this.latency + this.#delay(), done)
      );
    let outage: Outage | null = null;
    const send = async <T>(commits: boolean, work: Work<T>): Promise<T> => {
      await travel();
      this.statements++;
      const old = this.atOldPrimary.get(id);
      const isDown = this.cutOff.has(id);
      if (isDown || old && commits) {
        const reason = isDown ? "it is down" : "it is read-only";
        outage ??= { reason, since: clock.now(), isPermanent: false };
        throw new Error(reason);
      }
      if (!old) outage = null;
      const result = work(old ?? this.contents);
      await travel();
      return result;
    };
    const instance = new Class(context, {
      title,
      attach: (request) =>
        send(true, (contents) => contents.attach(request, this.#now())),
      isRefusal: (error) => error instanceof RefusalError,
    });
    const lease = new Lease(context);
    const once = <T>(work: Work<T>, lane?: string): Promise<T> =>
      lane !== undefined || this.faults.has("renews leases without a commit")
        ? lease.renew(() =>
          stamped((contents) => [contents.mark, work(contents)], lane)
        )
        : stamped(work);
    const stamped = <T>(work: Work<T>, lane?: string): Promise<T> =>
      instance.send(lane, (stamp) =>
        send(lane !== undefined, (contents) => {
          contents.check(stamp);
          return work(contents);
        }));
    return {
      title,
      instance,
      lease,
      get outage() {
        return outage;
      },
      open: () => Promise.resolve(),
      reconnect: () => void this.reconnected.push(id),
      ips: () => [],
      heartbeat: async (run, addresses) => {
        const delay = this.commitDelays.get(id) ?? 0;
        if (delay > 0) {
          await new Promise<void>((done) => clock.after(delay, done));
        }
        return await once(({ members }) => {
          const now = this.#now();
          members.set(run, { id, run, addresses, at: now - delay });
          const nodes = Array.from(
            members.values(),
            ({ at, ...node }) => ({ ...node, age: Math.abs(now - at) }),
          );
          const runs = nodes.map((node) => (
            { ...node, isConnected: !this.disconnected.has(node.run) }
          ));
          return { nodes, runs, queues: [] };
        }, "beat").catch(() => null);
      },
      registers: (name) => ({
        read: (key) => once((contents) => contents.read(`${name} ${key}`)),
        change: (key, ...rest) =>
          once((contents) => contents.change(`${name} ${key}`, ...rest), name),
        keys: () => once(() => []),
      }),
      replica: (name, holder, signal) =>
        this.#replica(name, holder, async (work, op) => {
          while (!signal.aborted) {
            try {
              return await once(work, op && `${op} ${name}`);
            } catch {
              await pause(clock, 100, signal);
            }
          }
          return null;
        }, () => {
          const delay = this.slowWrites.get(id);
          return delay ? pause(clock, delay, signal) : null;
        }),
      labels: (name) =>
        memoryLabels((work) =>
          once(
            (contents) => work(contents.partitionsOf(name)),
            this.faults.has("searches without a commit")
              ? undefined
              : `find ${name}`,
          )
        ),
      outbox: EMPTY_OUTBOX,
      close: (run) =>
        once(({ members }) => void members.delete(run)).catch(() => {}),
    };
  }

  #delay(): number {
    const random = this.slowsAt;
    return random && random() < 0.1 ? 3_000 * random() : 0;
  }

  #now(): number {
    return this.#clock.now() + this.skew;
  }

  #replica(
    name: string,
    holder: string,
    retry: <T>(work: Work<T>, op?: string) => Promise<T | null>,
    holdWrite: () => Promise<unknown> | null,
  ): DatabaseReplica {
    const partitionOf = (contents: Contents, term: Term): Partition =>
      contents.partition(`${name} ${term.partition}`);
    const fenced = <T>(
      contents: Contents,
      term: Term,
      work: (partition: Partition) => Answer<T>,
    ): Answer<T> => {
      const partition = partitionOf(contents, term);
      if (partition.epoch < term.epoch) return "unsealed";
      const isOwn = partition.epoch === term.epoch &&
        partition.holder === holder;
      if (!isOwn && !this.faults.has("checks no fences")) {
        return { above: partition.epoch };
      }
      observer?.agreed(partition, term);
      return work(partition);
    };
    const ask = <T>(
      term: Term,
      work: (partition: Partition) => Answer<T>,
      op?: string,
    ): Promise<Answer<T>> =>
      retry((contents) => fenced(contents, term, work), op);
    const renewal = (op: string): string | undefined =>
      this.faults.has("renews leases without a commit") ? undefined : op;
    /** The last write. The next one waits for it. */
    let written: Promise<unknown> = Promise.resolve();
    return {
      storageErrors: 0,
      seal: (term) =>
        retry((contents) => {
          const partition = partitionOf(contents, term);
          if (partition.epoch < term.epoch) {
            Object.assign(partition, { epoch: term.epoch, holder });
            observer?.promised(partition, term);
          }
          if (!this.faults.has("keeps its mark when a fence changes")) {
            contents.mark = `${++this.#marks}`;
          }
          return fenced(contents, term, () => OK);
        }, "seal"),
      confirm: (term) => ask(term, () => OK, renewal("confirm")),
      confirmAll: (terms) =>
        retry(
          (contents) => terms.map((term) => fenced(contents, term, () => OK)),
          renewal("held"),
        ),
      async isEmpty(term) {
        const answer = await ask(term, ({ keys }) => ({ ok: keys.size === 0 }));
        return isOk(answer) && answer.ok;
      },
      head: (term, key) =>
        ask(term, ({ keys }) => ({ ok: keys.get(key)?.head ?? NO_HEAD })),
      rows: (term, key, version, after) =>
        ask(term, ({ keys }) => {
          const stored = keys.get(key);
          if (
            !stored || compareVersions(stored.head.version, version) !== 0
          ) return "behind";
          return { ok: after === "" ? [...stored.rows] : [] };
        }),
      select: (term, key, selection) =>
        ask(term, (partition) => ({ ok: partition.select(key, selection) })),
      list: (term, prefix, after) =>
        ask(term, ({ heads }) => ({
          ok: heads.filter(([key]) =>
            key.startsWith(prefix) && compareText(key, after) > 0
          ),
        })),
      alarms: (term, after, until) =>
        ask(term, ({ heads }) => {
          const [last = "", since = 0] = after ?? [];
          const due = heads.map(([key, { alarm }]) => [key, alarm] as const)
            .filter(([key, at]) =>
              at > 0 && at <= until &&
              (at > since || at === since && compareText(key, last) > 0)
            );
          return { ok: due.sort((a, b) => a[1] - b[1]) };
        }),
      keysWithResults: (term, after) =>
        ask(term, (partition) => ({
          ok: { keys: partition.keysWithResults(after), end: null },
        })),
      write: (changes) => {
        // Delays overlap, as writes that wait for PostgreSQL share a statement.
        const held = holdWrite();
        if (held) written = Promise.all([written, held]);
        const answers = written.then(() =>
          retry(
            (contents) =>
              changes.map((one) =>
                fenced(contents, one.term, (partition) => partition.apply(one))
              ),
            "write",
          )
        );
        return written = answers;
      },
      forget: (term, key, version) =>
        ask(term, ({ keys }) => {
          const stored = keys.get(key);
          if (
            stored && compareVersions(stored.head.version, version) !== 0
          ) return "behind";
          keys.delete(key);
          return OK;
        }),
    };
  }
}
