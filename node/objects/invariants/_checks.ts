/**
 * Checks that versions rise, that promises never fall, and that no reply precedes its commit. A history shows such a
 * fault only if a crash follows at the right moment.
 *
 * The checks keep their own records. They throw only after the run, as the product would catch their errors.
 */
import { isThenable } from "../../common/callbacks.ts";
import {
  compareVersions,
  NO_VERSION,
  type Version,
} from "../wire/object_versions.ts";
import { type Answer, type Change, isOk, type Term } from "../wire/replica.ts";
import {
  type Observer,
  observer,
  type Owner,
  setObserver,
} from "./observer.ts";

/** The writes of a key by one owner. */
interface Writes {
  last: Version;
  committed: Version;
  /** The newest version that each host has acknowledged. */
  readonly held: Map<string, Version>;
  /** The last version of each call, by its id. */
  readonly ends: WeakMap<object, Version>;
}

/** The promised epochs, by partition. */
type Promises = Map<number, number>;

/** Runs a simulation, and rejects if an invariant was violated. That error wins, as it is nearest to the cause. */
export async function withInvariants(run: () => unknown): Promise<void> {
  const checks = new Checks();
  setObserver(checks);
  try {
    await run();
  } finally {
    setObserver(null);
    checks.assert();
  }
}

/** Also checks promises across restarts. Call it at the start of each run in which no disk is restored from a backup. */
export function followDisks(): void {
  if (observer instanceof Checks) observer.disks = new Map();
}

class Checks implements Observer {
  /** The promises by the `uid` of a disk; `null` if each process has its own. */
  disks: Map<unknown, Promises> | null = null;
  readonly #promises = new WeakMap<object, Promises>();
  readonly #writes = new WeakMap<Owner, Map<string, Writes>>();

  #violation: Error | null = null;

  assert(): void {
    if (this.#violation) throw this.#violation;
  }

  written(owner: Owner, key: string, from: Version, to: Version): void {
    const writes = this.#writesOf(owner, key);
    const last = newer(from, writes.last);
    writes.last = to;
    if (compareVersions(to, last) > 0) return;
    this.#fail(
      "versions rise",
      `the owner of "${key}" writes ${to} after ${last}`,
    );
  }

  answered(
    owner: Owner,
    host: string,
    { key, head, isLast }: Change,
    answer: Answer<true>,
  ): void {
    if (!isLast || !isOk(answer)) return;
    const writes = this.#writesOf(owner, key);
    writes.held.set(host, newer(head.version, writes.held.get(host)));
    commit(owner, writes);
  }

  called(
    owner: Owner,
    key: string,
    call: { readonly id: object },
    reply: unknown,
  ): void {
    const writes = this.#writesOf(owner, key);
    const { last } = writes;
    const check = (sent: unknown): void => {
      // A refusal reveals no data.
      if (typeof sent === "string") return;
      const seen = newer(last, writes.ends.get(call.id));
      commit(owner, writes);
      if (compareVersions(seen, writes.committed) <= 0) return;
      this.#fail(
        "no reply precedes its commit",
        `"${key}" replies at ${seen}, but a majority has only ${writes.committed}`,
      );
    };
    if (isThenable(reply)) reply.then(check, () => {});
    else check(reply);
  }

  ended(owner: Owner, key: string, id: object): void {
    const { ends, last } = this.#writesOf(owner, key);
    ends.set(id, last);
  }

  promised(replica: object, { partition, epoch }: Term): void {
    const promises = this.#promisesOf(replica);
    promises.set(partition, Math.max(epoch, promises.get(partition) ?? 0));
  }

  agreed(replica: object, { partition, epoch }: Term): void {
    const promised = this.#promisesOf(replica).get(partition) ?? 0;
    if (epoch >= promised) return;
    this.#fail(
      "promises never fall",
      `a replica of partition ${partition} agrees to epoch ${epoch} after it has promised ${promised}`,
    );
  }

  applied(key: string, from: Version, to: Version): void {
    if (compareVersions(to, from) > 0) return;
    this.#fail(
      "versions rise",
      `a replica of "${key}" stores ${to} after ${from}`,
    );
  }

  #writesOf(owner: Owner, key: string): Writes {
    const keys = entryOf(this.#writes, owner, () => new Map<string, Writes>());
    return entryOf(
      keys,
      key,
      (): Writes => ({
        last: NO_VERSION,
        committed: NO_VERSION,
        held: new Map(),
        ends: new WeakMap(),
      }),
    );
  }

  #promisesOf(replica: object): Promises {
    const create = (): Promises => new Map();
    return this.disks && "uid" in replica
      ? entryOf(this.disks, replica.uid, create)
      : entryOf(this.#promises, replica, create);
  }

  #fail(invariant: string, how: string): void {
    this.#violation ??= new Error(
      `The invariant "${invariant}" is violated: ${how}`,
    );
  }
}

/** Notes the newest version that a majority of the present replicas has. */
function commit({ copies }: Owner, writes: Writes): void {
  const held = copies.map((host) => writes.held.get(host) ?? NO_VERSION).sort(
    compareVersions,
  );
  writes.committed = newer(
    writes.committed,
    held[Math.ceil(held.length / 2) - 1],
  );
}

function newer(a: Version, b: Version = NO_VERSION): Version {
  return compareVersions(a, b) >= 0 ? a : b;
}

function entryOf<K, V>(
  map: { get(key: K): V | undefined; set(key: K, value: V): unknown },
  key: K,
  create: () => V,
): V {
  const value = map.get(key) ?? create();
  map.set(key, value);
  return value;
}
