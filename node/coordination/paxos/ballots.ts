/** Asks the voters for a proposer, and counts their votes. */
import { isMajority } from "../../common/majority.ts";
import type { State } from "./commands.ts";
import { PLACES, type Voter } from "./voter.ts";
import {
  type Configuration,
  decodeVoteAnswer,
  encodeState,
  encodeVote,
  type Member,
  type Vote,
  type VoteAnswer,
  type VotedState,
} from "../wire/voter_messages.ts";
import type { VotersContext } from "./voters_context.ts";

/** Time that a voter has to answer, in ms. */
export const VOTE_TIMEOUT = 2_500;

/** The vote of a voter that agrees. */
export type GivenVote = Extract<VoteAnswer, { kind: "ok" }> & {
  readonly member: Member;
};

/** The ballots of a proposer. */
export class Ballots {
  /** `true` if a voter had an old copy of its file, until a majority accepts a state. */
  hasOutdated = false;
  /** The voters that may have their disks, and did not agree in the last round that waited for all. */
  silent: readonly string[] = [];
  readonly #voter: Voter;
  readonly #context: VotersContext;
  /** The highest ballot that each voter is known to have accepted, by its uid. */
  readonly #accepted = new Map<string, number>();
  /** The highest ballot that this proposer knows of. */
  #top = 0;

  constructor(voter: Voter, context: VotersContext) {
    this.#voter = voter;
    this.#context = context;
  }

  /** Returns a ballot that is higher than all that this proposer knows of. */
  next(place: number): number {
    const top = Math.max(this.#top, this.#voter.promised);
    this.#top = (Math.floor(top / PLACES) + 1) * PLACES + place;
    return this.#top;
  }

  /** Makes the next ballots higher than this one. */
  skipTo(ballot: number): void {
    this.#top = Math.max(this.#top, ballot);
  }

  /**
   * Asks all voters. Resolves to the votes of a majority, or to `null` if there is none.
   *
   * @param waitsForAll Waits until each voter has answered or failed. If each has agreed or has another
   * disk, the votes of those with an old copy of their file count, too.
   */
  ask(
    voters: Configuration,
    vote: Pick<Vote, "kind" | "ballot" | "state">,
    waitsForAll = false,
  ): Promise<readonly GivenVote[] | null> {
    const { promise, resolve } = Promise.withResolvers<
      readonly GivenVote[] | null
    >();
    this.#context.counters.rounds++;
    // A late answer must not be taken for an old copy.
    const before = new Map(this.#accepted);
    const votes: GivenVote[] = [];
    const outdated: GivenVote[] = [];
    const { members } = voters;
    const silent: string[] = [];
    if (waitsForAll) this.silent = silent;
    let refused = 0;
    const count = (member: Member, answer: VoteAnswer | null): void => {
      const isGiven = answer?.kind === "ok";
      // Only `accept` proves that the state is on the disk.
      if (isGiven && vote.kind === "accept") {
        this.noteAccepted([[member.uid, vote.ballot]]);
      }
      if (!isGiven && answer?.kind !== "none") silent.push(member.id);
      if (!isGiven) refused++;
      else if (this.isOutdated({ ...answer, member }, before)) {
        outdated.push({ ...answer, member });
        if (!waitsForAll) this.warnOfOutdated({ ...answer, member });
      } else votes.push({ ...answer, member });
      if (answer?.kind === "above") this.skipTo(answer.promised);
      else if (answer?.kind === "newer") {
        this.#voter.adopt(answer.configuration).catch(() => {});
      }
      const missing = refused + outdated.length;
      if (waitsForAll && votes.length + missing < members.length) return;
      const isComplete = waitsForAll && silent.length === 0 &&
        isMajority(members.length - refused, members.length);
      if (isComplete) resolve([...votes, ...outdated]);
      else if (isMajority(votes.length, members.length)) resolve(votes);
      else if (!isMajority(members.length - missing, members.length)) {
        resolve(null);
      }
    };
    const isHere = ({ uid }: Member): boolean => uid === this.#voter.uid;
    // The others are asked first, since their answers take longer.
    for (const member of members.filter((member) => !isHere(member))) {
      const request = { ...vote, uid: member.uid, configuration: voters };
      this.#askOther(member.id, request)
        .then((answer) => count(member, answer), () => count(member, null));
    }
    const own = members.find(isHere);
    if (own) {
      this.#voter.vote({ ...vote, uid: own.uid, configuration: voters })
        .then((answer) => count(own, answer), () => count(own, null));
    }
    return promise;
  }

  /**
   * Asks for promises, also if a majority of the disks are lost. Resolves to the newest state among the answers, or to
   * `null` if a voter that may have its disk has not promised.
   */
  async newestLeft(
    voters: Configuration,
    place: number,
  ): Promise<{ readonly state: Uint8Array | null } | null> {
    const ballot = this.next(place);
    const vote = {
      kind: "prepare",
      ballot,
      state: null,
      configuration: voters,
    } as const;
    const answers = await Promise.all(
      voters.members.map(({ id, uid }) =>
        id === this.#voter.id
          ? this.#voter.vote({ ...vote, uid })
          : this.#askOther(id, { ...vote, uid })
      ),
    );
    let newest: { ballot: number; state: Uint8Array | null } = {
      ballot: -1,
      state: null,
    };
    let isComplete = true;
    for (const answer of answers) {
      if (answer?.kind === "above") this.skipTo(answer.promised);
      if (answer?.kind !== "ok") isComplete &&= answer?.kind === "none";
      else if (answer.ballot > newest.ballot) newest = answer;
    }
    return isComplete ? newest : null;
  }

  /** Sends a vote to a node. Resolves to `null` if there is no answer in time. */
  async #askOther(id: string, vote: Vote): Promise<VoteAnswer | null> {
    const bytes = encodeVote(vote);
    const result = await this.#context.send(id, "vote", bytes, VOTE_TIMEOUT);
    return typeof result === "string" ? null : decodeVoteAnswer(result);
  }

  /** Sends a state to nodes that get a vote. Resolves to true if all have it on their disks. */
  async copy(
    configuration: Configuration,
    ballot: number,
    state: Uint8Array | null,
  ): Promise<boolean> {
    const vote = { kind: "copy", configuration, ballot, state } as const;
    const others = configuration.members.filter(({ uid }) =>
      uid !== this.#voter.uid
    );
    const answers = await Promise.all(
      others.map(({ id, uid }) => this.#askOther(id, { ...vote, uid })),
    );
    for (const answer of answers) {
      // An earlier run of this node has sent a copy, and ended before it gave the votes.
      if (answer?.kind === "above") this.skipTo(answer.promised);
    }
    return answers.every((answer) => answer?.kind === "ok");
  }

  /** Remembers what voters have accepted, to recognize old copies of their files. */
  noteAccepted(ballots: VotedState["accepted"]): void {
    for (const [uid, ballot] of ballots) {
      this.#accepted.set(uid, Math.max(ballot, this.#accepted.get(uid) ?? 0));
    }
  }

  /**
   * Returns true if a voter has an older state than it once accepted: its file was replaced by a copy.
   * Its vote counts again after it has accepted a new state.
   */
  isOutdated(
    { member, ballot }: GivenVote,
    accepted: ReadonlyMap<string, number> = this.#accepted,
  ): boolean {
    return ballot < (accepted.get(member.uid) ?? 0);
  }

  /** Reports a voter whose vote does not count. */
  warnOfOutdated({ member }: GivenVote): void {
    this.hasOutdated = true;
    this.#context.warn(
      `node "${member.id}" uses an old copy of the file with its votes, so it has no vote for now. Put back the copies of all voters, or of none`,
    );
  }

  /** Encodes a state, with what its voters have accepted. */
  encode({ configuration, table }: State): Uint8Array {
    const accepted = configuration.members.map(({ uid }) =>
      [uid, this.#accepted.get(uid) ?? 0] as const
    );
    const { contents, size } = table;
    return encodeState({ configuration, table: contents, accepted }, size);
  }
}
