/** Counters of a coordination on one node, since its start. */
export interface CoordinationCounters {
  /** Number of times that this voter became the proposer in place of another one. */
  readonly elections: number;
  /** Number of times that this voter asked the others to agree. */
  readonly rounds: number;
  /** Number of changes of this node that were refused, as another node was faster. */
  readonly refusedChanges: number;
  /** Number of times that this node lost all its locks, as it was silent for too long. */
  readonly lostSessions: number;
  /** Number of times that the storage of the votes failed. */
  readonly storageErrors: number;
  /** Number of voters that this node does not reach now. */
  readonly missingVoters: number;
}

/** Counters that their owners increase. */
export type Counts = {
  -readonly [K in keyof CoordinationCounters]: CoordinationCounters[K];
};

/** Returns counters that are 0. */
export function newCounts(): Counts {
  return {
    elections: 0,
    rounds: 0,
    refusedChanges: 0,
    lostSessions: 0,
    storageErrors: 0,
    missingVoters: 0,
  };
}
