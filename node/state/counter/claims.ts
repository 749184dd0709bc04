/**
 * Agrees with the other nodes on who holds the shares of bounded counters: before this node takes
 * from its own for the first time, and when it has to pass on those of removed nodes.
 */
import type { Scope } from "../../behaviours/scope.ts";
import { settledWithin } from "../../drainer.ts";
import { listed } from "../../common/options.ts";
import type { Replicated } from "../replicated.ts";
import { type Claim, rowKey, type Shares, valueOfClaim } from "./shares.ts";
import { WriteError } from "../errors.ts";

/** Maximum time that a call waits for another node, in ms. */
export const GIFT_TIMEOUT = 2_000;

/** Writes the claims of this node. */
export class Claims {
  readonly #scope: Scope;
  readonly #state: Replicated;
  readonly #shares: Shares;
  /** The nodes among which the program divides a limit; empty without one. */
  readonly #listed: readonly string[];
  /** Resolves once all members know the share of the limit that this node holds. */
  #claimed: Promise<void> | null = null;
  #isClaimed = false;

  constructor(
    scope: Scope,
    state: Replicated,
    shares: Shares,
    listed: readonly string[],
  ) {
    this.#scope = scope;
    this.#state = state;
    this.#shares = shares;
    this.#listed = listed;
  }

  /**
   * Fetches the rows of this node. Only other nodes know what earlier runs took if there is no
   * storage, an empty one or an old backup.
   */
  async catchUp(): Promise<void> {
    if (this.#state.replication.isStale) await this.#sync();
  }

  /** `true` if this node may use its share. Otherwise wait for `prepare`. */
  get isPrepared(): boolean {
    return this.#isClaimed && !this.#state.replication.isStale;
  }

  /** Waits until this node may use its share. */
  async prepare(): Promise<void> {
    await this.catchUp();
    const claimed = this.#claimed ??= this.#claim();
    try {
      await claimed;
      this.#isClaimed = true;
    } catch (error) {
      if (this.#claimed === claimed) this.#claimed = null;
      throw error;
    }
  }

  /**
   * Passes on the shares of nodes that never run again.
   *
   * @returns Rejects with a {@linkcode WriteError} if not all others can know of it.
   */
  async takeOver(nodes: readonly string[]): Promise<void> {
    await this.prepare();
    const { id, members, name } = this.#scope;
    const shares = this.#shares;
    const what = `Cannot take over the shares of ${
      nodes.join(", ")
    } in "${name}"`;
    const running = nodes.find((node) => members.has(node));
    if (running !== undefined) {
      const why = `"${running}" is running; stop it first`;
      throw new WriteError("replicas", `${what}: ${why}`);
    }
    const others = new Set([id, ...this.#listed, ...shares.holders])
      .difference(new Set(nodes));
    const missing = [...others].find((one) => one !== id && !members.has(one));
    if (missing !== undefined) {
      const why =
        `"${missing}" must know of it, but is not here; start it, or pass its id, too`;
      throw new WriteError("replicas", `${what}: ${why}`);
    }
    await this.#state.sync();
    // Whoever calls this, the heir is the same.
    const heir = shares.holderOf([...others].sort()[0] ?? id);
    const moved = nodes.filter((node) => shares.isHolder(node))
      .map((node) => [shares.holderOf(node), heir] as const);
    if (moved.length === 0) return;
    const heirs = shares.claimOf(id)?.heirs ?? [];
    const { replicas } = shares;
    await this.#declare({ replicas, heirs: new Map([...heirs, ...moved]) });
  }

  /** Stores by which list this node has its share of the limit, unless that is stored. */
  async #claim(): Promise<void> {
    await this.#state.ready.catch(() => {});
    const { id, logger, members } = this.#scope;
    const shares = this.#shares;
    if (this.#listed.length === 0) return;
    const hasOthers = this.#listed.some((one) => one !== id);
    // Others may know what an earlier run of this node took.
    if (hasOthers && members.size === 0 && !shares.claimOf(id)) {
      await this.#meet();
    }
    if (!shares.claimOf(id)) {
      await this.#declare({ replicas: shares.replicas, heirs: new Map() });
    }
    const removed = shares.holders.filter((one) => !this.#listed.includes(one));
    if (removed.length === 0) return;
    const ids = listed(removed);
    logger.warn(
      `${ids} hold shares, but are not in \`replicas\`: call takeOver(${ids}) after they have stopped for the last time`,
    );
  }

  /** Waits for another member, but not for long: this may be the first node. */
  async #meet(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    using _joined = this.#scope.onSystem("join", () => resolve());
    await settledWithin(this.#scope.clock, promise, GIFT_TIMEOUT);
    await this.catchUp();
  }

  /** Writes the claim of this node. Resolves once all members have it, and it has theirs. */
  async #declare(claim: Claim): Promise<void> {
    const name = rowKey(this.#scope.id);
    try {
      await this.#state.replication.write(name, valueOfClaim(claim), false, {
        durability: "members",
      });
    } catch (error) {
      // A member that does not answer gets the claim later.
      const isMade = error instanceof WriteError && error.reason === "replicas";
      if (!isMade) throw error;
    }
    if (this.#scope.members.size > 0) await this.#sync();
  }

  async #sync(): Promise<void> {
    await this.#state.sync({ timeout: GIFT_TIMEOUT }).catch(() => {});
  }
}
