/**
 * A voter. It promises not to accept ballots below a number, and accepts states. It writes
 * each vote to its disk before it answers, so a crash never takes a vote back.
 */
import { isMajority } from "../../common/majority.ts";
import { Sleep } from "../../common/sleep.ts";
import { reasonOf } from "../../errors.ts";
import type { TableReader } from "../../storage/snapshots.ts";
import type { StoredRow, StoredTable } from "../../storage/types.ts";
import { Reader, Writer } from "../../wire/bytes.ts";
import {
  type Configuration,
  readConfiguration,
  type Vote,
  type VoteAnswer,
  writeConfiguration,
} from "../wire/voter_messages.ts";

/**
 * Distance between two ballots of one voter: the remainder is its place. It is at least the
 * number of voters.
 */
export const PLACES = 8;
/** Number in the first row, which changes with the layout. */
const FORMAT = 1;
/** Row with the uid, the id of the node and the configuration. */
const OWN_ROW = "";
/** Row with the accepted state. */
const STATE_ROW = "0";
/** Row with the promised ballot. It is small, so that a promise does not write the state. */
const PROMISE_ROW = "0/promised";
/** Row with a state that counts as accepted once this node is one of the voters. */
const COPY_ROW = "0/copy";
/** Row with the ids of the voters that this node has used in place of its own vote. */
const OTHERS_ROW = "0/others";
/** Matches the id that a node gets if it has none. */
const RANDOM_ID = /^[0-9a-f]{32}$/;
const NO_COPY: StoredRow = { key: COPY_ROW, value: null };

/** The state that a voter has accepted, with its ballot and the number of the configuration. */
interface Accepted {
  readonly ballot: number;
  readonly n: number;
  readonly state: Uint8Array | null;
}

/** A state that was accepted by the voters who want this node beside them. */
interface Copy {
  readonly configuration: Configuration;
  readonly ballot: number;
  readonly state: Uint8Array | null;
}

/** Returns the state that the voter of a table has accepted last; `null` if there is none. */
export async function acceptedIn(
  table: TableReader,
): Promise<Uint8Array | null> {
  const [row] = await table.get([STATE_ROW]);
  return row ? readAccepted(new Reader(row)).state : null;
}

/** Returns the table with the newest state among those of some voters; `null` unless a majority of `voters` has a state. */
export async function newestVotes(
  tables: ReadonlyMap<string, TableReader>,
  voters: readonly string[],
): Promise<TableReader | null> {
  const found = (await Promise.all(voters.map(async (id) => {
    const table = tables.get(id);
    const [row] = await table?.get([STATE_ROW]) ?? [];
    return table && row ? [{ table, ...readAccepted(new Reader(row)) }] : [];
  }))).flat().sort((a, b) => b.ballot - a.ballot);
  return isMajority(found.length, voters.length) && found[0]?.table || null;
}

function readAccepted(reader: Reader): Accepted {
  return { ballot: reader.u64(), n: reader.u32(), state: reader.bytesOrNull() };
}

/** The votes of a node, in a table of its storage. */
export class Voter {
  /** The id of the node. */
  readonly id: string;
  /** Identifies the contents of the disk. An empty disk makes another voter. */
  readonly uid: string;
  /** `true` once it has accepted a state since it was opened. */
  hasAccepted = false;
  /** `true` while its disk may be a backup: from a start with `acceptLoss` until it accepts a state. */
  isRestored = false;
  /** Is called once a vote is stored. */
  onCommit: (() => void) | undefined;
  readonly #table: StoredTable;
  #configuration: Configuration | null = null;
  #isBlank = true;
  #promised = 0;
  #accepted: Accepted = { ballot: 0, n: 0, state: null };
  #copy: Copy | null = null;
  #others: readonly string[] = [];
  /** Time since which it has this state, by `#now`. */
  #acceptedAt: number;
  #failure: Error | null = null;
  readonly #now: () => number;
  readonly #sleep: Sleep;

  private constructor(
    table: StoredTable,
    id: string,
    uid: string,
    now: () => number,
    sleep: Sleep,
  ) {
    this.#table = table;
    this.id = id;
    this.uid = uid;
    this.#now = now;
    this.#sleep = sleep;
    this.#acceptedAt = now();
  }

  /**
   * Reads the votes of a node. `newUid` is used if there are none. `now` returns a monotonic time
   * in ms. `sleep` is a pause that ends if the storage fails.
   *
   * @returns Rejects if the storage fails, or holds the votes of another node.
   */
  static async open(
    table: StoredTable,
    id: string,
    newUid: string,
    now: () => number,
    sleep = new Sleep(),
    isSole = false,
  ): Promise<Voter> {
    const rows: StoredRow[] = [];
    for await (const page of table.read()) rows.push(...page);
    const readerOf = (key: string): Reader | null => {
      const value = rows.find((row) => row.key === key)?.value;
      return value ? new Reader(value) : null;
    };
    const own = readerOf(OWN_ROW);
    if (own === null) {
      const voter = new Voter(table, id, newUid, now, sleep);
      await voter.#commit([voter.#ownRow(null)]);
      return voter;
    }
    if (own.u8() !== FORMAT) {
      throw new TypeError("Cannot read the votes: a newer version wrote them");
    }
    const owner = own.text();
    const voter = new Voter(table, id, own.text(), now, sleep);
    if (own.u8() === 1) voter.#configuration = readConfiguration(own);
    if (owner !== id) {
      const stored = voter.#configuration;
      // The votes of a single server without a fixed id go with its file.
      const mayRename = (stored?.members.length ?? 1) === 1 &&
        (isSole || RANDOM_ID.test(owner));
      if (!mayRename) {
        throw new TypeError(
          `Cannot use the votes of node "${owner}" for node "${id}": give this node the id "${owner}" and the voters that it had, and never copy its file`,
        );
      }
      voter.#configuration = stored &&
        { ...stored, members: [{ id, uid: voter.uid }] };
      rows[rows.findIndex(({ key }) => key === OWN_ROW)] = voter.#ownRow(
        voter.#configuration,
      );
    }
    voter.#isBlank = voter.#configuration === null;
    const state = readerOf(STATE_ROW);
    if (state) {
      voter.#accepted = readAccepted(state);
      voter.#promised = voter.#accepted.ballot + PLACES;
    }
    const copy = readerOf(COPY_ROW);
    if (copy) {
      voter.#copy = {
        configuration: readConfiguration(copy),
        ballot: copy.u64(),
        state: copy.bytesOrNull(),
      };
    }
    const others = readerOf(OTHERS_ROW);
    while (others?.done === false) {
      voter.#others = [...voter.#others, others.text()];
    }
    const promised = readerOf(PROMISE_ROW)?.u64() ?? 0;
    voter.#promised = Math.max(voter.#promised, promised);
    // After a failed commit, a read may return rows that are not on the disk.
    await voter.#commit(rows);
    return voter;
  }

  /** The newest configuration that the voter knows; `null` before it has joined one. */
  get configuration(): Configuration | null {
    return this.#configuration;
  }

  /**
   * `true` if its disk certainly holds no configuration, so that another one can be founded with
   * this voter.
   */
  get isBlank(): boolean {
    return this.#isBlank;
  }

  /** `true` if another disk has its place in the newest configuration, so that it never votes again. */
  get isReplaced(): boolean {
    return this.#configuration?.members.every(({ uid }) => uid !== this.uid) ===
      true;
  }

  /** The voters that this node has used in place of its own vote, also before it was started. */
  get others(): readonly string[] {
    return this.#others;
  }

  /** The ballot that was accepted last, and the number of its configuration. */
  get accepted(): Accepted {
    return this.#accepted;
  }

  /** The lowest ballot that the voter still accepts. */
  get promised(): number {
    return this.#promised;
  }

  /** The error of the storage. After it, the voter has no vote until it is opened again. */
  get failure(): Error | null {
    return this.#failure;
  }

  /** Remembers the voters that this node uses in place of its own vote. */
  async follow(others: readonly string[]): Promise<void> {
    if (others.join("\n") === this.#others.join("\n")) return;
    this.#others = others;
    const writer = new Writer(64);
    for (const id of others) writer.text(id);
    await this.#commit([{ key: OTHERS_ROW, value: writer.copy() }]);
  }

  /** Deletes all votes. The next voter with this table gets another uid. */
  async clear(): Promise<void> {
    const keys = [OWN_ROW, STATE_ROW, PROMISE_ROW, COPY_ROW];
    await this.#commit(keys.map((key) => ({ key, value: null })));
  }

  /** Uses a configuration once it is on the disk, if it is newer. */
  async adopt(configuration: Configuration): Promise<void> {
    const isNewer = (): boolean =>
      configuration.n > (this.#configuration?.n ?? 0);
    if (!isNewer()) return;
    this.#isBlank = false;
    const copy = this.#copyFor(configuration);
    const rows = [this.#ownRow(configuration)];
    if (copy) {
      rows.push(stateRow(copy.ballot, copy.configuration.n, copy.state));
    }
    if (this.#copy) rows.push(NO_COPY);
    // Other nodes may learn it from this one, so a crash must not take it back.
    await this.#commit(rows);
    if (!isNewer()) return;
    this.#configuration = configuration;
    this.#copy = null;
    if (copy) this.#accept(copy.ballot, copy.configuration.n, copy.state);
  }

  /**
   * Accepts a state with other voters, which count from then on. Only for a node that was the only
   * voter, or that goes on after a majority of the disks were lost: its decision needs no others.
   */
  async enlarge(
    configuration: Configuration,
    ballot: number,
    state: Uint8Array,
  ): Promise<void> {
    this.#accept(ballot, configuration.n, state);
    const row = stateRow(ballot, configuration.n, state);
    await this.#commit([this.#ownRow(configuration), row]);
    // If others learned it before, they could decide without this node, and it without them.
    this.#configuration = configuration;
  }

  /** Answers once the vote is on the disk. */
  async vote(vote: Vote): Promise<VoteAnswer> {
    const { kind, uid, configuration, ballot } = vote;
    if (uid !== this.uid) return { kind: "none" };
    if (kind === "copy") return await this.#keep(vote);
    if (this.#copyFor(configuration)) await this.adopt(configuration);
    const own = this.#configuration;
    // Without a configuration, a late message of an earlier founding would look valid.
    if (own === null) return { kind: "none" };
    if (configuration.founded !== own.founded) return { kind: "none" };
    if (configuration.n < own.n) return { kind: "newer", configuration: own };
    const rows: StoredRow[] = [];
    if (configuration.n > own.n) {
      this.#configuration = configuration;
      rows.push(this.#ownRow(configuration));
    }
    const { isGiven, rows: votes } = this.#decide(vote);
    const { state, ballot: accepted } = this.#accepted;
    const age = this.#now() - this.#acceptedAt;
    const promised = this.#promised;
    rows.push(...votes);
    if (rows.length > 0) await this.#commit(rows);
    if (!isGiven) return { kind: "above", promised };
    const isPrepare = kind === "prepare";
    return {
      kind: "ok",
      ballot: isPrepare ? accepted : ballot,
      state: isPrepare ? state : null,
      age,
      ...this.isRestored && { isRestored: true },
    };
  }

  /** Keeps a copy of the state for the time when this node is one of the voters. */
  async #keep({ configuration, ballot, state }: Vote): Promise<VoteAnswer> {
    if (this.#configuration !== null) return { kind: "none" };
    const last = this.#copy;
    if (last?.configuration.founded === configuration.founded) {
      // The same ballot can come from two runs of a node, of which one did not decide.
      const isRepeated = ballot === last.ballot && isSame(state, last.state);
      const isNewer = ballot > last.ballot;
      if (!isNewer && !isRepeated) {
        return { kind: "above", promised: last.ballot };
      }
    }
    // The message may be overwritten after this call.
    this.#copy = { configuration, ballot, state: state?.slice() ?? null };
    const writer = new Writer(512 + (state?.length ?? 0));
    writeConfiguration(writer, configuration);
    writer.u64(ballot);
    writer.bytesOrNull(state);
    await this.#commit([{ key: COPY_ROW, value: writer.view() }]);
    return { kind: "ok", ballot, state: null };
  }

  /** Returns the copy for the first configuration of this node; `null` if it needs none. */
  #copyFor({ n, founded }: Configuration): Copy | null {
    const copy = this.#configuration === null ? this.#copy : null;
    const isNeeded = copy?.configuration.founded === founded &&
      n >= copy.configuration.n;
    return isNeeded ? copy : null;
  }

  /** Gives or refuses a vote in memory, and returns what to write. */
  #decide(
    { kind, ballot, configuration, state }: Vote,
  ): { readonly isGiven: boolean; readonly rows: readonly StoredRow[] } {
    if (kind === "confirm") {
      const isGiven = ballot === this.#accepted.ballot &&
        this.#promised <= ballot + PLACES;
      return { isGiven, rows: [] };
    }
    if (kind === "prepare") {
      if (ballot <= this.#promised) return { isGiven: false, rows: [] };
      this.#promised = ballot;
      const writer = new Writer(8);
      writer.u64(ballot);
      const row = { key: PROMISE_ROW, value: writer.copy() };
      return { isGiven: true, rows: [row] };
    }
    if (ballot < this.#promised || ballot <= this.#accepted.ballot) {
      return { isGiven: false, rows: [] };
    }
    const { n } = configuration;
    // The message may be overwritten after this call.
    this.#accept(ballot, n, state?.slice() ?? null);
    return { isGiven: true, rows: [stateRow(ballot, n, state)] };
  }

  #accept(ballot: number, n: number, state: Uint8Array | null): void {
    this.#accepted = { ballot, n, state };
    this.#acceptedAt = this.#now();
    this.hasAccepted = true;
    this.isRestored = false;
    // The same proposer may continue without asking for a promise.
    this.#promised = ballot + PLACES;
  }

  #ownRow(configuration: Configuration | null): StoredRow {
    const writer = new Writer(256);
    writer.u8(FORMAT);
    writer.text(this.id);
    writer.text(this.uid);
    writer.u8(Number(configuration !== null));
    if (configuration) writeConfiguration(writer, configuration);
    return { key: OWN_ROW, value: writer.copy() };
  }

  async #commit(rows: readonly StoredRow[]): Promise<void> {
    if (this.#failure) throw this.#failure;
    try {
      await this.#table.commit(rows);
    } catch (error) {
      this.#failure = new Error(
        `the storage of the votes has failed: ${reasonOf(error)}`,
        { cause: error },
      );
      this.#sleep.wake();
      throw this.#failure;
    }
    this.onCommit?.();
  }
}

function stateRow(
  ballot: number,
  n: number,
  state: Uint8Array | null,
): StoredRow {
  const writer = new Writer(16 + (state?.length ?? 0));
  writer.u64(ballot);
  writer.u32(n);
  writer.bytesOrNull(state);
  return { key: STATE_ROW, value: writer.view() };
}

function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return one?.length === other?.length &&
    (one?.every((byte, i) => byte === other?.[i]) ?? true);
}
