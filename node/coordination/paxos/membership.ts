/**
 * Gets and keeps the vote of a node. A voter starts in one of these ways:
 * - It finds its votes on its disk. It asks the other voters whether they have replaced this disk
 *   meanwhile. If so, it deletes its votes, and continues as with an empty disk.
 * - Its disk is empty, and another node knows the configuration, which names this node. Then it has
 *   lost its disk, and asks the others to replace that member.
 * - Its disk is empty, and the configuration has a single voter. That one adds all nodes that were
 *   started with more voters, as soon as each has sent a join request.
 * - The disks of all voters are empty. Then the one with the first id founds the configuration.
 *
 * If a majority of the disks is lost, no quorum can replace them. With `acceptsLoss`, the first voter
 * that still has its disk then becomes the only voter, with the newest remaining state, and adds the
 * others. If all disks are lost, the voter with the first id does so, without data.
 */
import type { Sleep } from "../../common/sleep.ts";
import { setBounded } from "../../common/bounded.ts";
import { isMajority } from "../../common/majority.ts";
import { listed } from "../../common/options.ts";
import { MemoryTable } from "../../storage/memory.ts";
import { NO_SNAPSHOTS, snapshotSourceOf } from "../../storage/snapshots.ts";
import type { StoredTable } from "../../storage/types.ts";
import { OLD_COPY } from "../copy_check.ts";
import type { Whereabouts } from "../snapshot_service.ts";
import {
  type Command,
  type Configuration,
  decodeHello,
  decodeHelloAnswer,
  decodeState,
  encodeHello,
  encodeHelloAnswer,
  type Hello,
  type HelloAnswer,
  type Member,
  type Vote,
  type VoteAnswer,
} from "../wire/voter_messages.ts";
import { VOTE_TIMEOUT } from "./ballots.ts";
import { Proposer } from "./proposer.ts";
import { newestVotes, Voter } from "./voter.ts";
import type { VotersContext } from "./voters_context.ts";

/** Time for which a join request counts, in ms. */
const JOIN_REQUEST_TIMEOUT = 5_000;
/** Time for which a join request shows a lost disk, in ms. A node asks again only after its command has failed. */
const LOSS_TIMEOUT = 15_000;
/** Time after which a node reports that it still has no vote, in ms. */
const REPORT_AFTER = 10_000;
/** Minimum interval at which an only voter looks for another one, in ms. */
const CHECK_INTERVAL = 5_000;
/** Number of nodes whose join requests are remembered. */
const MAX_JOIN_REQUESTS = 16;
/** The numbers of voters that can decide. */
const COUNTS: readonly number[] = [1, 3, 5, 7];

/** Returns true if these nodes can be the voters of a cluster. */
export function canDecide(voters: readonly string[]): boolean {
  return COUNTS.includes(voters.length) &&
    new Set(voters).size === voters.length;
}

/** A node that wants to vote, and the voters that it expects. */
interface JoinRequest {
  readonly member: Member;
  readonly voters: readonly string[];
  readonly at: number;
}

/** The vote of a node, and what the node knows of other voters. */
export class Membership {
  readonly #context: VotersContext;
  readonly #sleep: Sleep;
  #voter: Voter | null = null;
  #proposer: Proposer | null = null;
  #table: StoredTable | null = null;
  /** A configuration in which this node has no vote yet. */
  #known: Configuration | null = null;
  /** Number of times that this node has reported an empty disk to a node that may found other voters. */
  #blankAnswers = 0;
  readonly #joinRequests = new Map<string, JoinRequest>();
  /** The other voters that have not shown their configuration since the disk was opened. */
  #unverified = new Set<string>();
  /** `false` until those of them that run were asked. */
  #isVerified = false;
  #opening: Promise<void> | null = null;
  #checkAt = 0;
  /** Time since which this node waits for a vote beside the only voter. */
  #waitingSince: number | null = null;
  /** Number of other nodes when this one last looked for another voter. */
  #othersThen = 0;
  /** Why this node has ended to vote; `null` if it has not. */
  conflict: string | null = null;
  #isClosed = false;
  /** `true` if this run of the node has founded its configuration. */
  #hasFounded = false;
  /** Time of the founding whose voters have answered this node. */
  founded = 0;

  /** `sleep` is the pause while nothing is to do. It ends if the storage fails. */
  constructor(context: VotersContext, sleep: Sleep) {
    this.#context = context;
    this.#sleep = sleep;
  }

  /** The newest configuration that this node knows. */
  get configuration(): Configuration | null {
    return this.#voter?.configuration ?? this.#known;
  }

  /** The proposer of this node; `null` if it has no vote. */
  get proposer(): Proposer | null {
    const hasVote = this.#isVerified && this.#proposer !== null &&
      this.#proposer.place >= 0;
    return hasVote && this.conflict === null ? this.#proposer : null;
  }

  /** `true` if this node has its vote, and a copy of the table. */
  get isReady(): boolean {
    const { configuration, accepted } = this.#voter ?? {};
    return this.proposer !== null && accepted?.n === configuration?.n;
  }

  /** `true` if the cluster has other voters, which this node can use. */
  get isLeftOut(): boolean {
    const { id } = this.#context;
    const members = this.#known?.members ?? [];
    return this.#voter?.configuration === null && members.length > 1 &&
      !members.some((member) => member.id === id);
  }

  /** `true` if this node has lost its disk, and waits for its former place. */
  get hasLostDisk(): boolean {
    const { id } = this.#context;
    return this.#voter?.configuration === null &&
      this.#known?.members.some((member) => member.id === id) === true;
  }

  /** `true` if `step` has nothing to do, unless the storage fails. */
  get isSettled(): boolean {
    const { configuration, failure } = this.#voter ?? {};
    return this.isReady && !failure && configuration?.members.length !== 1 &&
      !this.isMajorityLost && this.#toVerify.length === 0;
  }

  /**
   * The voters whose data this node uses, if it was started with none of them; otherwise empty. With data
   * of its own, it would contradict them later. Data that they held in memory is gone with them.
   */
  get others(): readonly string[] {
    const { voters, acceptsLoss } = this.#context;
    const isFree = acceptsLoss || this.#table instanceof MemoryTable;
    if (isFree || this.#voter === null || this.#voter.configuration) return [];
    const ids = this.#known?.members.map(({ id }) => id) ?? this.#voter.others;
    return ids.some((id) => voters.includes(id)) ? [] : ids;
  }

  /** Where the registers are. What the only voter has accepted is committed. */
  get whereabouts(): Whereabouts {
    if (this.proposer === null || !this.#table) return null;
    const source = snapshotSourceOf(this.#table);
    const voters = this.configuration?.members.map(({ id }) => id) ?? [];
    if (!source || voters.length === 1) return source ?? NO_SNAPSHOTS;
    return {
      async combine(tables) {
        const table = await newestVotes(tables, voters);
        if (table) return { table: () => table };
        throw new Error(`it lacks a majority of the voters ${listed(voters)}`);
      },
    };
  }

  get #toVerify(): string[] {
    return [...this.#unverified].filter((id) => this.#context.isPresent?.(id));
  }

  get #isFounder(): boolean {
    return this.#context.id === this.#context.voters[0];
  }

  /** `true` if a majority of the voters seem to have lost their disks. */
  get isMajorityLost(): boolean {
    return isMajority(this.#lost, this.configuration?.members.length ?? 0);
  }

  /** Number of voters that seem to have lost their disks, as they ask to join with another uid. */
  get #lost(): number {
    const oldest = this.#context.clock.now() - LOSS_TIMEOUT;
    const members = this.configuration?.members ?? [];
    return members.filter(({ id, uid }) => {
      if (id === this.#context.id) return this.hasLostDisk;
      const request = this.#joinRequests.get(id);
      return request && request.member.uid !== uid && request.at > oldest;
    }).length;
  }

  /**
   * Makes one step towards the vote of this node, or towards more voters. Resolves to the command that
   * the voters must execute for the next one, or to `null`.
   */
  async step(): Promise<Command | null> {
    const failure = this.#voter?.failure;
    if (failure) {
      this.#context.counters.storageErrors++;
      this.#context.warn(`cannot vote: ${failure.message}`);
    }
    const isReplaced = !failure && this.#voter?.isReplaced;
    if (isReplaced) {
      this.#context.warn(
        `node "${this.#context.id}" deletes its old votes, and gets new ones: the other voters have gone on without them`,
      );
      await this.#voter?.clear();
    }
    if (this.#voter === null || failure || isReplaced) {
      await (this.#opening = this.#open());
    }
    const voter = this.#voter;
    if (voter === null) return null;
    if (this.conflict !== null) {
      this.#context.warn(this.conflict, "error");
      return null;
    }
    if (this.#toVerify.length > 0) await this.#verify(voter);
    this.#isVerified = true;
    if (voter.isReplaced) return null;
    if (voter.configuration === null) await this.#findConfiguration(voter);
    const { configuration: known } = this;
    // Another voter may have gone on alone, although this one counts fewer lost disks.
    const isInDoubt = this.isMajorityLost ||
      this.#context.acceptsLoss && this.proposer !== null && this.#lost > 0;
    if (known && isInDoubt && await this.#recover(voter, known)) return null;
    if (this.isReady) {
      if (voter.configuration?.members.length !== 1) return null;
      await this.#grow(voter);
      await this.#findConflict(voter);
      return null;
    }
    // The first state under a configuration gives this voter its copy.
    if (voter.configuration !== null) return { kind: "copy" };
    const { id } = this.#context;
    if (this.hasLostDisk) {
      return { kind: "replace", member: { id, uid: voter.uid } };
    }
    const members = new Set(this.#context.others());
    const { others } = this;
    if (others.length > 0 && !others.some((other) => members.has(other))) {
      const names = listed(others);
      this.#context.warn(
        `node "${id}" has used the data of ${names}, and waits: start ${names}, and pass the same voters on all nodes. To begin without that data, start "${id}" with acceptLoss: true`,
      );
    } else if (this.#known !== null) this.#reportNoVote(this.#known);
    return null;
  }

  /** Handles the vote that another node asks for. */
  async vote(vote: Vote): Promise<VoteAnswer> {
    // Others would take the answer "none" for a lost disk, and continue without it.
    if (this.#context.acceptsLoss) await this.#opening?.catch(() => {});
    const voter = this.#voter;
    // A late copy may be of a founding whose only disk was lost.
    const isKnown = vote.kind !== "copy" ||
      vote.configuration.founded === this.#known?.founded;
    const answer = isKnown && voter &&
      await this.#vote(voter, vote).catch((error) => {
        // `step` reports it and opens the storage again.
        if (error === voter.failure) return null;
        throw error;
      });
    return answer || { kind: "none" };
  }

  async #vote(voter: Voter, vote: Vote): Promise<VoteAnswer> {
    const { uid, kind, configuration } = vote;
    // A late command of an earlier run of this node may have given its place away.
    const mayBeReplaced = this.#context.acceptsLoss && uid !== voter.uid &&
      kind !== "copy" && configuration.founded === voter.configuration?.founded;
    if (mayBeReplaced) {
      await voter.adopt(configuration);
      if (voter.isReplaced) this.#sleep.wake();
    }
    if (!this.#context.acceptsLoss && isOldCopy(voter, vote)) {
      this.#context.warn(OLD_COPY, "error");
    }
    return await voter.vote(vote);
  }

  /** Answers a node that looks for the configuration. */
  answerHello(bytes: Uint8Array): Uint8Array {
    const { isFounder, member, voters = [] } = decodeHello(bytes);
    if (member) {
      const request = { member, voters, at: this.#context.clock.now() };
      setBounded(this.#joinRequests, member.id, request, MAX_JOIN_REQUESTS);
      this.#checkVoters(member.id, voters);
      if (this.isMajorityLost) this.#sleep.wake();
    }
    const voter = this.#voter;
    // Other nodes may remember a founding that was repeated.
    const mayTell = voter !== null && this.conflict === null;
    const configuration = mayTell ? this.configuration : null;
    const isBlank = voter?.isBlank === true && configuration === null;
    // Nodes that expect different voters can have different founders. One node must not be in both
    // foundings.
    const follows = isFounder && !this.#isFounder;
    // A node that looks for lost disks may replace the voters. Earlier answers must not bring them back.
    const isCheck = isFounder && !member && voter?.configuration === null;
    const mayBeReplaced = isCheck && this.#context.acceptsLoss;
    if (isBlank && follows || mayBeReplaced) this.#blankAnswers++;
    const showsUid = isBlank && follows || isCheck && configuration !== null;
    return encodeHelloAnswer({
      configuration,
      founded: this.founded,
      uid: showsUid ? voter.uid : "",
      time: Math.max(0, Math.floor(this.#context.wallClock())),
    });
  }

  /** Asks other nodes for the configuration, unless this node has a vote in one. */
  async learn(): Promise<void> {
    if (this.#voter?.configuration) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#askAll({ isFounder: false }, ({ configuration }) => {
      if (configuration === null) return;
      const isGiven = this.#context.voters.length > 0;
      if (isGiven && configuration.members.length === 1) return;
      // The others may not be up.
      this.#known = configuration;
      resolve();
    }).then(() => resolve(), () => resolve());
    await promise;
  }

  /**
   * Resolves to the voters of the cluster, if this node as the only voter has founded beside them, or would. One that
   * had its data before they began is in the right: they stop, see `#findConflict`.
   */
  async findOtherVoters(): Promise<readonly string[]> {
    const answers = await this.#askAll({ isFounder: false });
    await this.#opening?.catch(() => {});
    const own = this.#voter?.configuration;
    if (!this.#context.isSole || (own?.members.length ?? 1) > 1) return [];
    for (const { configuration: other } of answers.values()) {
      if (other === null || other.founded === own?.founded) continue;
      const ids = other.members.map(({ id }) => id);
      if (ids.includes(this.#context.id)) continue;
      // Without votes of its own, it can use several voters as any further server does.
      const isRefused = ids.length > 1
        ? Boolean(own)
        : !own || this.#hasFounded || other.founded < own.founded;
      if (isRefused) return ids;
    }
    return [];
  }

  /** Stops voting. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#proposer?.close();
    await this.#table?.close();
    // A table that is still being opened would be busy for the next voter.
    await this.#opening?.catch(() => {});
  }

  async #open(): Promise<void> {
    this.#proposer?.close();
    this.#proposer = null;
    this.#voter = null;
    await this.#table?.close();
    const { id, voters, clock, random, warn, acceptsLoss = false } =
      this.#context;
    const table = await this.#context.openTable();
    this.#table = table;
    if (this.#isClosed) return await table.close();
    const uid = Math.floor(random() * 2 ** 52).toString(36);
    const now = (): number => clock.now();
    this.#voter = await Voter.open(
      table,
      id,
      uid,
      now,
      this.#sleep,
      this.#context.isSole,
    );
    const { configuration } = this.#voter;
    const members = configuration?.members.map((member) => member.id) ?? [];
    this.#voter.onCommit = this.#context.onCommit;
    this.#voter.isRestored = acceptsLoss && configuration !== null;
    this.#unverified = new Set(configuration ? [...voters, ...members] : []);
    this.#unverified.delete(id);
    this.#isVerified = false;
    if (configuration && configuration.members.length > voters.length) {
      warn(
        `more than half of the voters ${
          namesOf(configuration)
        } must be up, although this node was started with fewer. Voters cannot be removed: pass all of them`,
      );
    }
    this.#proposer = new Proposer(this.#voter, this.#context);
  }

  /** Adopts a newer configuration of the other voters. Old disks would otherwise form a quorum of their own. */
  async #verify(voter: Voter): Promise<void> {
    const answers = await this.#ask(this.#toVerify, { isFounder: false });
    for (const [id, { configuration }] of answers) {
      if (configuration === null) continue;
      this.#unverified.delete(id);
      if (configuration.founded === voter.configuration?.founded) {
        await voter.adopt(configuration);
      }
    }
  }

  /** Asks the other nodes for the configuration. If all voters are new, the first one founds it. */
  async #findConfiguration(voter: Voter): Promise<void> {
    const { id, voters, wallClock } = this.#context;
    const isFounder = this.#isFounder;
    const blankAnswers = this.#blankAnswers;
    const member = { id, uid: voter.uid };
    const answers = await this.#askAll({ isFounder, member, voters });
    // An answer may come from a founder that has lost its disk, and has asked again since.
    if (blankAnswers !== this.#blankAnswers) return;
    const found = newestOf(answers);
    if (found !== null) {
      const hasMember = found.members.some(({ uid }) => uid === voter.uid);
      if (hasMember) await voter.adopt(found);
      else this.#known = found;
      if (this.others.length > 0) await voter.follow(this.others);
      return;
    }
    if (!isFounder || this.others.length > 0) return;
    // The others may have learned the lost configuration from this node, and would recover it beside a new founding.
    const isRecoverable = this.#context.acceptsLoss &&
      this.#known?.members.every(({ id }) => voters.includes(id));
    if (isRecoverable) return;
    const witness = [...answers].find(([, { founded }]) => founded > 0);
    if (witness) {
      return this.#context.warn(
        `the votes of all voters are lost, but node "${
          witness[0]
        }" has seen some: stop all nodes to begin again`,
      );
    }
    const members = voters.map((id) => ({
      id,
      uid: id === voter.id ? voter.uid : answers.get(id)?.uid ?? "",
    }));
    if (members.some(({ uid }) => uid === "")) return;
    // Tokens begin at this time. They rise over the tokens of a lost founding, even if one clock was
    // wrong then or is wrong now, and if there was more than one change per ms.
    const times = [...answers.values()].map(({ time = NaN }) => time)
      .filter((time) => time > 0);
    const sorted = [wallClock(), ...times].sort((a, b) => a - b);
    const median = sorted[sorted.length >>> 1] ?? 0;
    const founded = Math.max(1, Math.floor(1_000 * median));
    this.#hasFounded = true;
    await voter.adopt({ n: 1, founded, members });
  }

  /** Asks all nodes that may know the configuration. */
  #askAll(
    hello: Hello,
    onAnswer?: (answer: HelloAnswer) => void,
  ): Promise<ReadonlyMap<string, HelloAnswer>> {
    const { id, voters, others } = this.#context;
    const asked = new Set([...voters, ...others()]);
    asked.delete(id);
    return this.#ask([...asked], hello, onAnswer);
  }

  async #ask(
    ids: readonly string[],
    hello: Hello,
    onAnswer?: (answer: HelloAnswer) => void,
  ): Promise<ReadonlyMap<string, HelloAnswer>> {
    const { send } = this.#context;
    const bytes = encodeHello(hello);
    const answers = new Map<string, HelloAnswer>();
    await Promise.all(ids.map(async (other) => {
      const result = await send(other, "hello", bytes, VOTE_TIMEOUT);
      if (typeof result === "string") return;
      const answer = decodeHelloAnswer(result);
      answers.set(other, answer);
      onAnswer?.(answer);
    }));
    return answers;
  }

  /**
   * Checks whether a majority of the voters have lost their disks. If so, and the application accepts the loss, the first
   * voter with its disk becomes the only one. Resolves to true if no command can be executed now.
   */
  async #recover(voter: Voter, known: Configuration): Promise<boolean> {
    const { voters, acceptsLoss, warn } = this.#context;
    // Ask again: since its join request, a node may have got its vote back.
    const answers = await this.#askAll({ isFounder: true });
    const newest = newestOf(answers);
    if (newest?.founded === known.founded && newest.n > known.n) {
      if (voter.configuration) await voter.adopt(newest);
      return true;
    }
    const uidOf = (id: string): string | undefined =>
      id === voter.id ? voter.uid : answers.get(id)?.uid;
    const { members } = known;
    const left = members.filter(({ id, uid }) =>
      [uid, ""].includes(uidOf(id) ?? "")
    );
    if (isMajority(left.length, members.length)) {
      this.#joinRequests.clear();
      return false;
    }
    if (!acceptsLoss) {
      const lost = listed(
        members.filter((member) => !left.includes(member)).map(({ id }) => id),
      );
      warn(
        members.length === 1
          ? `the votes of ${lost}, the only voter, are lost, but other nodes have seen some: stop all nodes to begin again`
          : `a majority of the voters have lost their votes: ${lost}. If you have their files, put them back. To go on with what is left, which may lack the last changes, start all nodes once with \`acceptLoss: true\``,
      );
      return true;
    }
    // A node that does not answer may know a newer configuration.
    const ids = [...voters, ...members.map(({ id }) => id)];
    const isSuccessor = (left[0] ?? members[0])?.id === voter.id;
    if (isSuccessor && ids.every((id) => uidOf(id) !== undefined)) {
      this.#proposer?.forceSingleVoter(known);
    }
    return true;
  }

  /** If this node is the only voter, gives votes to those that want to be voters beside it. */
  async #grow(voter: Voter): Promise<void> {
    const oldest = this.#context.clock.now() - JOIN_REQUEST_TIMEOUT;
    for (const { voters } of this.#joinRequests.values()) {
      if (!voters.includes(voter.id) || !canDecide(voters)) continue;
      const members = voters.flatMap((id): Member[] => {
        if (id === voter.id) return [{ id, uid: voter.uid }];
        const request = this.#joinRequests.get(id);
        const isSame = request?.voters.join("\n") === voters.join("\n");
        return request && isSame && request.at > oldest ? [request.member] : [];
      });
      if (members.length < voters.length) continue;
      this.#joinRequests.clear();
      return void await this.#proposer?.grow(members);
    }
  }

  /**
   * Nodes that were started apart from each other may each have begun as the only voter. Once they
   * meet, the younger one stops, as both would give away the same locks.
   */
  async #findConflict({ id, uid, configuration: own }: Voter): Promise<void> {
    const { clock, others, voters } = this.#context;
    const now = clock.now();
    const count = [...others()].length;
    const isDue = now >= this.#checkAt || count > this.#othersThen;
    this.#othersThen = count;
    if (own?.members.length !== 1 || !isDue) return;
    this.#checkAt = now + CHECK_INTERVAL;
    const answers = await this.#askAll({ isFounder: false });
    for (const { configuration: other } of answers.values()) {
      if (other === null) continue;
      // The file of a single server can be started under two ids.
      const twin = other.members.find((one) =>
        one.uid === uid && one.id !== id
      );
      if (other.founded === own.founded && !twin) continue;
      const hasOthers = other.members.some((member) => member.id !== id);
      const isOlder = other.members.length > 1 || other.founded < own.founded ||
        twin !== undefined && twin.id < id;
      if (!hasOthers || !isOlder) continue;
      this.conflict =
        `node "${id}" has begun as the only voter, but the cluster has the voters ${
          namesOf(other)
        }. Both have data of their own, so this node refuses calls. Stop all nodes, keep the storage of the side whose data counts, and move that of the other side away. Then start all with the same voters`;
      this.#proposer?.close();
      this.#context.warn(this.conflict, "error");
      // The other side reports it, too.
      return void await this.#askAll({
        isFounder: false,
        member: { id, uid },
        voters,
      });
    }
  }

  /**
   * Reports a node that was started with other voters than this one, so that they cannot begin, or with
   * none of those that decide.
   */
  #checkVoters(id: string, voters: readonly string[]): void {
    const { configuration } = this;
    const { voters: own } = this.#context;
    // A single one can get others beside it.
    const mayDiffer = configuration !== null || own.length < 2 ||
      voters.length < 2;
    if (!mayDiffer && voters.join("\n") !== own.join("\n")) {
      this.#context.warn(
        `node "${id}" has other voters: ${listed(voters)}; this node has ${
          listed(own)
        }. Pass the same voters on all nodes`,
      );
    }
    if (this.proposer === null || !configuration) return;
    if (configuration.members.some((member) => voters.includes(member.id))) {
      return;
    }
    this.#context.warn(
      `node "${id}" was started with the voters ${
        listed(voters)
      }, but the cluster has ${
        namesOf(configuration)
      }. Pass the same voters on all nodes. If "${id}" has data of its own, its log says how to keep it`,
      "error",
    );
  }

  /** Reports why this node gets no vote beside those of the configuration. */
  #reportNoVote(configuration: Configuration): void {
    const { members } = configuration;
    const { id, voters, clock } = this.#context;
    const [only] = members;
    if (members.length === 1 && only && voters.includes(only.id)) {
      const since = this.#waitingSince ??= clock.now();
      if (clock.now() - since < REPORT_AFTER) return;
      return this.#context.warn(
        `node "${id}" has no vote yet: "${only.id}" decides alone until all others of ${
          voters.join(", ")
        } are up, and were started with these voters`,
      );
    }
    this.#context.warn(
      `node "${id}" goes on without a vote: the cluster has the voters ${
        namesOf(configuration)
      }. Pass these on all nodes. ` +
        "Only a single voter can get others beside it",
    );
  }
}

/** Returns the newest configuration that nodes know. */
function newestOf(
  answers: ReadonlyMap<string, HelloAnswer>,
): Configuration | null {
  let newest: Configuration | null = null;
  for (const { configuration } of answers.values()) {
    if (configuration && configuration.n > (newest?.n ?? 0)) {
      newest = configuration;
    }
  }
  return newest;
}

function namesOf({ members }: Configuration): string {
  return listed(members.map(({ id }) => id));
}

/** Returns true if the first state that a voter gets after its start shows that it once accepted more than its disk has. */
function isOldCopy(voter: Voter, { kind, state }: Vote): boolean {
  if (kind !== "accept" || state === null || voter.hasAccepted) return false;
  return decodeState(state).accepted.some(([uid, ballot]) =>
    uid === voter.uid && ballot > voter.accepted.ballot
  );
}
