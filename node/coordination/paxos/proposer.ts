/**
 * The proposer is the voter that changes the table for all nodes, in Paxos the proposer. Nodes send it
 * commands: requests to read or change keys. It executes all waiting commands on its copy, and asks the
 * voters to accept the new state. Once a majority has accepted it, the proposer answers.
 *
 * This is CASPaxos (Rystsov, 2018) with one register. A proposer first prepares a ballot, and takes
 * over the newest state among the answers of a majority. Each accepted ballot includes the
 * promise for the next one of the same proposer, so further changes take one round trip. Any voter
 * can become the proposer at any time. Two proposers at a time are slow, but correct.
 */
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import { isMajority } from "../../common/majority.ts";
import { listed } from "../../common/options.ts";
import { Ballots } from "./ballots.ts";
import { Table } from "../table.ts";
import { execute, type State } from "./commands.ts";
import { configurationAfter, RESTORE_WAIT, versionAt } from "./restore.ts";
import { SessionAges } from "./session_ages.ts";
import { PLACES, type Voter } from "./voter.ts";
import {
  type Command,
  type CommandAnswer,
  type Configuration,
  decodeState,
  type Member,
} from "../wire/voter_messages.ts";
import type { VotersContext } from "./voters_context.ts";

/** Maximum number of commands that wait, and that travel in one state. */
const MAX_COMMANDS = 4_096;
/** Pause before another attempt, in ms. It doubles with each attempt, up to 16 times that. */
const RETRY_PAUSE = 10;
/** Interval at which commands that have waited for too long are answered, in ms. */
const EXPIRE_INTERVAL = 50;
/** Time after which restored voters log that they wait for others, in ms. */
const REPORT_WAIT = 5_000;

/** The state that this proposer may change with its next ballot. */
interface Turn extends State {
  readonly ballot: number;
  /** The configuration whose voters are asked. */
  readonly voters: Configuration;
  /** Ballot under which a majority has accepted the state; `null` if that is not certain. */
  readonly last: number | null;
  readonly ages: SessionAges;
}

/** A command that waits for its answer. */
interface WaitingCommand {
  readonly command: Command;
  /** One bit for each place whose voter did not execute the command. */
  readonly avoid: number;
  readonly until: number;
  /** `true` if voters may have accepted its change. */
  isSent: boolean;
  readonly resolve: (answer: CommandAnswer) => void;
}

/** Nodes that get votes beside the only voter. */
interface Growth {
  /** All voters from then on. */
  readonly members: readonly Member[];
  readonly resolve: (isDone: boolean) => void;
}

/** Executes the commands of all nodes, as long as nodes send them here. */
export class Proposer {
  readonly #voter: Voter;
  readonly #context: VotersContext;
  readonly #ballots: Ballots;
  readonly #stop = new AbortController();
  #waiting: WaitingCommand[] = [];
  /** The commands that the voters are asked about. */
  #batch: readonly WaitingCommand[] = [];
  #growth: Growth | null = null;
  /** A configuration in which a majority of the voters have lost their disks, until this voter has replaced it. */
  #abandoned: Configuration | null = null;
  /** Since when this restored voter has waited for the others. */
  #awaitedSince: number | null = null;
  #cancelExpiry: (() => void) | null = null;
  #isRunning = false;
  #isClosed = false;
  #turn: Turn | null = null;
  /** The ages of the sessions in the last state that a majority has accepted from this proposer. */
  #ages = new SessionAges();

  constructor(voter: Voter, context: VotersContext) {
    this.#voter = voter;
    this.#context = context;
    this.#ballots = new Ballots(voter, context);
  }

  /** Position of this voter in the configuration; -1 if it has no vote. */
  get place(): number {
    const { configuration, uid } = this.#voter;
    return configuration?.members.findIndex((member) => member.uid === uid) ??
      -1;
  }

  /**
   * Executes a command, unless another voter is the proposer now. Resolves soon after `timeout` ms at
   * the latest. `avoid` has one bit for each place whose voter did not execute the command.
   */
  run(
    command: Command,
    avoid: number,
    timeout: number,
  ): Promise<CommandAnswer> {
    if (this.#waiting.length >= MAX_COMMANDS || this.place < 0) {
      return Promise.resolve({ kind: "unreachable" });
    }
    const place = this.#otherProposer(avoid);
    if (place !== null) {
      return Promise.resolve({ kind: "elsewhere", place, isSent: false });
    }
    const { promise, resolve } = Promise.withResolvers<CommandAnswer>();
    const until = this.#context.clock.now() + timeout;
    this.#waiting.push({ command, avoid, until, isSent: false, resolve });
    this.#cancelExpiry ??= this.#planExpiry();
    if (!this.#isRunning) this.#work();
    return promise;
  }

  /**
   * Gives votes to more nodes, if this one is the only voter. Resolves to false if one of them does
   * not answer.
   */
  async grow(members: readonly Member[]): Promise<boolean> {
    const { configuration, accepted } = this.#voter;
    if (configuration?.members.length !== 1 || this.#growth) return false;
    const next = { ...configuration, n: configuration.n + 1, members };
    const ballot = this.#ballots.next(this.place);
    // Commands wait for the second copy, so nodes that do not answer must not get that far.
    if (!await this.#ballots.copy(next, ballot, accepted.state)) return false;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#growth = { members, resolve };
    if (this.#isClosed) this.close();
    else if (!this.#isRunning) this.#work();
    return await promise;
  }

  /**
   * Makes this node the only voter, as a majority of the voters of a configuration have lost their disks. Changes that
   * only these had are lost.
   */
  forceSingleVoter(configuration: Configuration): void {
    this.#abandoned = configuration;
    if (!this.#isRunning && !this.#isClosed) this.#work();
  }

  /** Answers all commands that wait. */
  close(): void {
    this.#isClosed = true;
    this.#stop.abort();
    this.#endGrowth();
    this.#cancelExpiry?.();
    this.#expire();
  }

  async #work(): Promise<void> {
    this.#isRunning = true;
    // Commands of the same turn of the event loop travel together.
    await Promise.resolve();
    let failures = 0;
    while (this.#waiting.length > 0 || this.#growth || this.#abandoned) {
      const isDone = await this.#round().catch(() => false);
      // `#batch` no longer has the commands that have expired meanwhile.
      if (!isDone) this.#waiting.unshift(...this.#batch);
      this.#batch = [];
      if (!isDone) this.#endGrowth();
      if (!isDone) this.#redirect();
      failures = isDone ? 0 : failures + 1;
      if (!isDone) await this.#pause(failures);
      this.#expire();
    }
    this.#isRunning = false;
  }

  /** Executes the waiting commands. Resolves to false if that failed. */
  async #round(): Promise<boolean> {
    if (this.#abandoned) return await this.#becomeOnlyVoter(this.#abandoned);
    const voters = this.#voter.configuration;
    if (voters === null || this.place < 0) return false;
    const ready = this.#turn;
    // A ballot is used only once, even if it fails, and only in its configuration.
    this.#turn = null;
    const turn = ready?.voters.n === voters.n
      ? ready
      : await this.#prepare(voters);
    if (turn === null) return false;
    // Another proposer has begun to change the voters. A majority has to accept that first.
    if (turn.configuration.n > voters.n) return await this.#accept(turn, turn);
    const growth = this.#growth;
    if (growth) {
      this.#growth = null;
      growth.resolve(await this.#enlarge(turn, growth).catch(() => false));
      return true;
    }
    const batch = this.#batch = this.#takeBatch();
    const { state, answers, hasChanged } = execute(
      turn,
      batch,
      this.#context.clock.now(),
    );
    if (hasChanged) { for (const one of batch) one.isSent = true; }
    const isDone = hasChanged || turn.last === null
      ? await this.#accept(turn, state)
      : await this.#confirm(turn, turn.last);
    if (!isDone) return false;
    for (const [i, { resolve }] of batch.entries()) {
      resolve(answers[i] ?? { kind: "sent" });
    }
    return true;
  }

  /** Gives up to give votes to more nodes. They ask again. */
  #endGrowth(): void {
    this.#growth?.resolve(false);
    this.#growth = null;
  }

  /**
   * Returns the place of the voter that became the proposer last, or `null` if it is this one. Two proposers at
   * once would replace each other again and again.
   */
  #otherProposer(avoid: number): number | null {
    const { promised } = this.#voter;
    const last = promised % PLACES;
    const isHere = promised === 0 || last === this.place;
    return isHere || (avoid & 1 << last) !== 0 ? null : last;
  }

  /** Sends commands to another proposer if there is one. */
  #redirect(): void {
    this.#waiting = this.#waiting.filter(({ avoid, isSent, resolve }) => {
      const place = this.#otherProposer(avoid);
      if (place === null) return true;
      resolve({ kind: "elsewhere", place, isSent });
      return false;
    });
  }

  /** Takes the waiting commands. A change of the voters is executed alone. */
  #takeBatch(): WaitingCommand[] {
    const at = this.#waiting.findIndex(({ command }) =>
      command.kind === "replace"
    );
    return at < 0 ? this.#waiting.splice(0) : this.#waiting.splice(at, 1);
  }

  /** Asks for promises, and adopts the newest accepted state. */
  async #prepare(voters: Configuration): Promise<Turn | null> {
    const { acceptsLoss = false, counters, wallClock } = this.#context;
    if (this.#voter.isRestored) this.#ballots.skipTo(versionAt(wallClock()));
    const ballot = this.#ballots.next(this.place);
    const vote = { kind: "prepare", ballot, state: null } as const;
    // After a start from backups, the newest file counts, also if a majority has older ones. Later, a
    // voter that hangs must not delay the others.
    const waitsForAll = acceptsLoss &&
      (!this.#voter.hasAccepted || this.#ballots.hasOutdated);
    const votes = await this.#ballots.ask(voters, vote, waitsForAll);
    if (votes === null) return null;
    const isComplete = waitsForAll && this.#ballots.silent.length === 0;
    const isRestore = votes.every(({ isRestored }) => isRestored);
    if (isRestore && !isComplete && this.#awaitsBackups()) return null;
    counters.elections++;
    const { state: bytes, ballot: last } = votes.reduce((a, b) =>
      b.ballot > a.ballot ? b : a
    );
    const ages = votes.map((vote) => vote.ballot === last ? vote.age ?? 0 : 0);
    const at = this.#context.clock.now() - Math.max(...ages);
    const agreed = bytes && decodeState(bytes);
    const table = agreed ? Table.of(agreed.table) : new Table(voters.founded);
    let configuration = agreed && agreed.configuration.n > voters.n
      ? agreed.configuration
      : voters;
    this.#ballots.noteAccepted(agreed?.accepted ?? []);
    const outdated = votes.filter((vote) => this.#ballots.isOutdated(vote));
    if (outdated.length > 0 && !isComplete) {
      // The next attempt waits for other voters.
      for (const vote of outdated) this.#ballots.warnOfOutdated(vote);
      return null;
    }
    if (isComplete || isRestore) {
      const current = votes.length - outdated.length;
      this.#passLostVersions(table, isMajority(current, voters.members.length));
    }
    if (isRestore) {
      const n = configurationAfter(configuration.n, wallClock());
      configuration = { ...configuration, n };
    }
    const sessions = this.#ages.next(table, at);
    return { configuration, table, ballot, voters, last: null, ages: sessions };
  }

  /** Returns true while restored voters should wait for those that have not started, and logs that. */
  #awaitsBackups(): boolean {
    const { clock, warn } = this.#context;
    const waited = clock.now() - (this.#awaitedSince ??= clock.now());
    if (waited >= REPORT_WAIT) {
      warn(
        `waits up to ${RESTORE_WAIT / 1_000} s for the voters ${
          listed(this.#ballots.silent)
        }, as \`acceptLoss\` is set and their backups may be newer`,
      );
    }
    return waited < RESTORE_WAIT;
  }

  /** Lifts the versions of a table above those that may have been lost, so that tokens keep rising. */
  #passLostVersions(table: Table, isMajorityCurrent: boolean): void {
    const { wallClock, warn } = this.#context;
    // All files may still be backups of the same moment.
    if (isMajorityCurrent) return table.raise(versionAt(wallClock()));
    warn(
      "the voters go on with the newest copy of their files, as `acceptLoss` is set: later changes are lost",
    );
    table.renew(versionAt(wallClock()));
  }

  /** Asks the voters to accept a state. If a majority does, this proposer has the next turn, too. */
  async #accept(turn: Turn, state: State): Promise<boolean> {
    const { ballot, voters } = turn;
    const vote = {
      kind: "accept",
      ballot,
      state: this.#ballots.encode(state),
    } as const;
    if (await this.#ballots.ask(voters, vote) === null) return false;
    this.#ballots.hasOutdated = false;
    this.#ballots.skipTo(ballot + PLACES);
    if (state.configuration.n > voters.n) {
      await this.#voter.adopt(state.configuration);
    } else this.#continue(turn, state, ballot);
    return true;
  }

  /** Keeps the next turn, after a majority has accepted a state. */
  #continue({ voters, ages }: Turn, state: State, last: number): void {
    this.#ages = ages.next(state.table, this.#context.clock.now());
    const ballot = last + PLACES;
    this.#turn = { ...state, voters, ballot, last, ages: this.#ages };
  }

  /**
   * Gives votes to more nodes. This node decides alone, so one write to its disk replaces the voters:
   * before it, the new ones cannot vote, and after it, this one no longer decides alone. All have the
   * state by then, so each majority of them continues from it.
   */
  async #enlarge(turn: Turn, { members }: Growth): Promise<boolean> {
    const { table, voters: { n, founded } } = turn;
    const configuration = { n: n + 1, founded, members };
    const state = { configuration, table };
    const place = members.findIndex(({ uid }) => uid === this.#voter.uid);
    const ballot = this.#ballots.next(place);
    const bytes = this.#ballots.encode(state);
    if (!await this.#ballots.copy(configuration, ballot, bytes)) return false;
    await this.#voter.enlarge(configuration, ballot, bytes);
    this.#ballots.noteAccepted(members.map(({ uid }) => [uid, ballot]));
    this.#continue({ ...turn, voters: configuration }, state, ballot);
    return true;
  }

  /** Replaces the voters by this one. The lost disks never vote again, so no majority can contradict it. */
  async #becomeOnlyVoter(voters: Configuration): Promise<boolean> {
    const { n, founded } = voters;
    const now = this.#context.wallClock();
    this.#ballots.skipTo(versionAt(now));
    const left = await this.#ballots.newestLeft(voters, Math.max(0, this.place))
      .finally(() => this.#abandoned = null);
    const { id, uid, configuration: own } = this.#voter;
    // The next step of this voter checks again.
    if (left === null || (own?.n ?? 0) > n) return true;
    const last = left.state && decodeState(left.state);
    const table = last ? Table.of(last.table) : new Table(founded);
    table.renew(versionAt(now));
    // The last state may name the next configuration.
    const next = configurationAfter(
      Math.max(n, last?.configuration.n ?? 0),
      now,
    );
    const configuration = { n: next, founded, members: [{ id, uid }] };
    const state = this.#ballots.encode({ configuration, table });
    await this.#voter.enlarge(configuration, this.#ballots.next(0), state);
    this.#context.warn(
      `a majority of the voters have lost their votes, so node "${id}" ${
        last
          ? "goes on with what is left: the last changes may be lost"
          : "begins again without any data"
      }`,
    );
    return true;
  }

  /** Checks that no other proposer has changed the state, so that it can be read. */
  async #confirm(turn: Turn, ballot: number): Promise<boolean> {
    const { voters } = turn;
    const vote = { kind: "confirm", ballot, state: null } as const;
    if (await this.#ballots.ask(voters, vote) === null) return false;
    this.#turn = turn;
    return true;
  }

  #planExpiry(): () => void {
    return this.#context.clock.after(EXPIRE_INTERVAL, () => {
      this.#expire();
      const isIdle = this.#waiting.length + this.#batch.length === 0;
      this.#cancelExpiry = isIdle ? null : this.#planExpiry();
    });
  }

  /** Answers commands that have waited for too long. They are not executed again. */
  #expire(): void {
    this.#waiting = this.#unexpired(this.#waiting);
    this.#batch = this.#unexpired(this.#batch);
  }

  #unexpired(commands: readonly WaitingCommand[]): WaitingCommand[] {
    const now = this.#context.clock.now();
    return commands.filter(({ until, isSent, resolve }) => {
      if (!this.#isClosed && now < until) return true;
      resolve({ kind: isSent ? "sent" : "unreachable" });
      return false;
    });
  }

  #pause(failures: number): Promise<void> {
    const longest = backoff(failures, RETRY_PAUSE, 16 * RETRY_PAUSE);
    return pause(
      this.#context.clock,
      this.#context.random() * longest,
      this.#stop.signal,
    );
  }
}
