/**
 * Finds the items whose alarm is gone. An owner of 0.4.0 knows no outbox, so it fires that alarm and deletes it, and
 * nothing would load the key again.
 *
 * Once an object of a class has published, a register has the last epoch of each partition that an owner with this
 * code has served. An owner that finds other epochs between that and its own loads the keys that were written in them.
 */
import type { Scope } from "../../behaviours/scope.ts";
import { Sleep } from "../../common/sleep.ts";
import { OBJECT_TABLES } from "../../coordination/keys.ts";
import type { Coordination } from "../../coordination/types.ts";
import { reasonOf } from "../../errors.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import type { SharedTable } from "../placement/shared_table.ts";
import { hasTargets } from "./targets.ts";

/** Time for which new partitions are collected, and the pause after a failure, in ms. */
const COLLECT = 1_000;
const RETRY = 5_000;

/** The dependencies of {@linkcode StrandedItems}. */
export interface StrandedItemsContext {
  readonly scope: Pick<Scope, "clock" | "logger" | "name" | "signal">;
  readonly coordination: Pick<Coordination, "get" | "update">;
  readonly table: Pick<SharedTable, "current">;
  readonly owned: ReadonlyMap<number, OwnedPartition>;
}

/** Checks each partition that this node takes. */
export class StrandedItems {
  readonly #context: StrandedItemsContext;
  /** No feature has a name that begins with a slash. */
  readonly #key: string;
  readonly #checked = new WeakSet<OwnedPartition>();
  readonly #sleep = new Sleep();
  #hasPublished = false;
  #isDue = false;
  #isRunning = false;

  constructor(context: StrandedItemsContext) {
    this.#context = context;
    this.#key = `${OBJECT_TABLES}/outbox/${context.scope.name}`;
  }

  /** Notes that an object of this node has published. */
  published(): void {
    if (this.#hasPublished) return;
    this.#hasPublished = true;
    this.#run();
    // The register should not be far behind the first item.
    this.#sleep.wake();
  }

  /** Notes that this node has taken a partition. */
  opened(): void {
    this.#run();
  }

  async #run(): Promise<void> {
    const { scope } = this.#context;
    const { clock, signal, logger } = scope;
    this.#isDue = true;
    if (this.#isRunning) return;
    this.#isRunning = true;
    for (let delay = COLLECT; this.#isDue;) {
      await this.#sleep.take(clock, delay, signal);
      this.#isDue = false;
      if (signal.aborted || !hasTargets(scope)) break;
      try {
        await this.#check();
        delay = COLLECT;
      } catch (error) {
        logger.debug(`cannot look for unsent items yet: ${reasonOf(error)}`);
        this.#isDue = true;
        delay = RETRY;
      }
    }
    this.#isRunning = false;
  }

  async #check(): Promise<void> {
    const { coordination, table, owned } = this.#context;
    const stored = epochsIn((await coordination.get(this.#key)).value);
    if (!stored && !this.#hasPublished) return;
    // Nobody has published before.
    const known = stored ??
      table.current?.partitions.map(({ epoch }) => epoch) ?? [];
    const fresh = [...owned.values()]
      .filter((own) => !own.isFrozen && !this.#checked.has(own));
    const served = new Map<number, OwnedPartition>();
    for (const own of fresh) {
      const { partition } = own.quorum;
      await resume(own, known[partition] ?? 0).then(
        () => served.set(partition, own),
        // A partition that has no majority must not hold up the others.
        () => this.#isDue = true,
      );
    }
    if (served.size === 0) return;
    await coordination.update(
      this.#key,
      (value) =>
        (epochsIn(value) ?? known).map((epoch, partition) =>
          served.get(partition)?.quorum.epoch ?? epoch
        ),
    );
    for (const own of served.values()) this.#checked.add(own);
  }
}

/** Gives the outboxes their alarms again that were written after an epoch, and before the present one. */
async function resume(own: OwnedPartition, since: number): Promise<void> {
  const { epoch } = own.quorum;
  if (epoch <= since + 1) return;
  for (let after: string | undefined = ""; after !== undefined;) {
    const heads = await own.heads("", after);
    for (const [key, { version: [written] }] of heads) {
      if (written <= since || written >= epoch) continue;
      await own.access(key, (object) => object.openOutbox());
    }
    after = heads.at(-1)?.[0];
  }
}

function epochsIn(value: unknown): readonly number[] | null {
  return Array.isArray(value) && value.every(Number.isSafeInteger)
    ? value
    : null;
}
