/** Faults that the simulations must find: each breaks one rule of the protocol. */
import type { Mutation } from "../../../tests/harness/_mutant.ts";

/** A broken rule, and the first seed that is tried to find it. */
export interface PlantedFault extends Mutation {
  readonly from: number;
}

/** Faults of sessions and locks. */
export const LEASE_FAULTS: Readonly<Record<string, PlantedFault>> = {
  "a holder counts from when it asked for its renewal": {
    from: 871,
    file: "sessions.ts",
    code: "this.#renewed = asked",
    fault: "this.#renewed = this.#time.now()",
  },
  "a holder goes by the clock that went further": {
    from: 53,
    file: "sessions.ts",
    code: "new LeaseClock({ clock, wallClock })",
    fault: "new LeaseClock({ clock, wallClock: () => clock.now() })",
  },
  "a waiting node goes by its monotonic clock": {
    from: 426,
    file: "sessions.ts",
    code: "constructor({ registers, clock }: LeaseContext) {",
    fault:
      "constructor({ registers, wallClock }: LeaseContext) { const clock = { now: wallClock };",
  },
  "a waiting node counts the ttl of the holder": {
    from: 36,
    file: "sessions.ts",
    code: "ttlOf(value) - (now - at)",
    fault: "1_000 - (now - at)",
  },
  "the age of a session counts from its last renewal": {
    from: 18,
    file: "sessions.ts",
    code: "Math.min(since, now - age)",
    fault: "Math.min(since, now - 2 * age)",
  },
  "a lock counts only while its session lives": {
    from: 9,
    file: "locks.ts",
    code: "this.#released === null && this.#session.isAlive",
    fault: "this.#released === null",
  },
  "a signal has aborted when the application reads it after a pause": {
    from: 139,
    file: "locks.ts",
    code: "check();\n",
    fault: "\n",
  },
  "a lock whose result was lost is released": {
    from: 500,
    file: "locks.ts",
    code: "this.#clearLater(key, { session: session.key, since: version });",
    fault: "",
  },
};

/** Faults of voters and proposers. */
export const VOTER_FAULTS: Readonly<Record<string, PlantedFault>> = {
  "a ballot serves once": {
    from: 36,
    file: "proposer.ts",
    code: "this.#turn = null;\n    const turn",
    fault: "const turn",
  },
  "a vote is on the disk before it is answered": {
    from: 1051,
    file: "voter.ts",
    code: "if (rows.length > 0) await this.#commit(rows);",
    fault: "this.#commit(rows);",
  },
  "a majority confirms what is read": {
    from: 3,
    file: "proposer.ts",
    code: ": await this.#confirm(turn, turn.last);",
    fault: ": (this.#turn = turn, true);",
  },
  "a proposer continues from the newest state": {
    from: 6,
    file: "proposer.ts",
    code: "b.ballot > a.ballot ? b : a",
    fault: "a",
  },
  "a voter promises rising ballots": {
    from: 108,
    file: "voter.ts",
    code: "if (ballot <= this.#promised) return { isGiven: false, rows: [] };",
    fault: "",
  },
  "a voter keeps its promises": {
    from: 3,
    file: "voter.ts",
    code: "ballot < this.#promised || ballot <= this.#accepted.ballot",
    fault: "false",
  },
  "an empty disk is another voter": {
    from: 649,
    file: "membership.ts",
    code: "Math.floor(random() * 2 ** 52).toString(36)",
    fault: "id",
  },
  "a change that is sent twice is recognized": {
    from: 3,
    file: "table.ts",
    code: "if (at >= 0) return",
    fault: "if (false) return",
  },
  "all voters found a configuration": {
    from: 20,
    file: "membership.ts",
    code: `members.some(({ uid }) => uid === "")`,
    fault: `members.filter(({ uid }) => uid === "").length > 1`,
  },
  "a founder that has lost its disk is not followed": {
    from: 778,
    file: "membership.ts",
    code: "if (blankAnswers !== this.#blankAnswers) return;",
    fault: "",
  },
  "a voter that joins a configuration is not in another founding": {
    from: 4_002_293,
    file: "voter.ts",
    code: "this.#isBlank = false;",
    fault: "",
  },
};

/** Faults of a single voter that gets others beside it. */
export const GROWTH_FAULTS: Readonly<Record<string, PlantedFault>> = {
  "new voters have everything before they count": {
    from: 6,
    file: "proposer.ts",
    code:
      "if (!await this.#ballots.copy(configuration, ballot, bytes)) return false;",
    fault: "",
  },
  "a copy is no vote": {
    from: 4,
    file: "voter.ts",
    code: "await this.#commit([{ key: COPY_ROW, value: writer.view() }]);",
    fault: "await this.adopt(configuration);",
  },
  "the copy of a new voter counts as accepted": {
    from: 4,
    file: "voter.ts",
    code:
      "if (copy) this.#accept(copy.ballot, copy.configuration.n, copy.state);",
    fault: "",
  },
  "nodes that know one voter learn of the others": {
    from: 1,
    file: "voters.ts",
    code: "if (this.#voters.length <= 1) await this.#vote.learn();",
    fault: "",
  },
};
