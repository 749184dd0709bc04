/** Counters of the objects on one node. They are in `/metrics`. */
export interface ObjectCounters {
  /** Number of calls by this node. */
  readonly calls: number;
  /** Number of times that calls of this node were sent again. */
  readonly retries: number;
  /** Number of calls of this node that were refused with the reason `full`. */
  readonly refusedCalls: number;
  /** Number of calls that this node did not begin as their owner, as their callers had given up while they waited. */
  readonly expiredCalls?: number;
  /** Number of calls of this node that have no answer now. */
  readonly waitingCalls: number;
  /** Number of partitions among which all keys are divided. */
  readonly partitions: number;
  /** Number of partitions that this node owns now. */
  readonly ownedPartitions: number;
  /** Number of partitions of which this node knows no owner that answers now. */
  readonly partitionsWithoutOwner: number;
  /** Number of partitions of this node whose calls wait, as no majority of their replicas answers. */
  readonly partitionsWithoutCopies: number;
  /** Number of partitions of this node that have fewer working replicas than configured now. */
  readonly underReplicatedPartitions: number;
  /** Number of voters that this node does not reach now. */
  readonly missingVoters: number;
  /** 1 while a move to another cluster, or a restore, refuses calls; otherwise 0. */
  readonly frozen: number;
  /** Number of objects in memory now. */
  readonly objects: number;
  /** Number of keys of this node that are watched now, from any node. */
  readonly watchedKeys: number;
  /** Number of times that an object was loaded. */
  readonly loaded: number;
  /** Number of objects that were evicted early, as their memory was needed. */
  readonly memoryEvictions?: number;
  /** Number of loads that have waited for memory. */
  readonly memoryWaits?: number;
  /** Number of times that this node took over a partition. */
  readonly claimed: number;
  /** Number of times that it handed one over to another node. */
  readonly handedOver: number;
  /** Number of times that another node took over a partition of this one. */
  readonly lost: number;
  /** Number of keys that anti-entropy has repaired. */
  readonly repaired: number;
  /** Number of times that `onAlarm` has thrown. Each is retried. */
  readonly alarmErrors: number;
  /** Number of times that `onIdle` has thrown, or that `onWatch` has begun to throw. */
  readonly hookErrors?: number;
  /** Number of times that `onAlarm` or `onIdle` has run for longer than the option `timeout`. */
  readonly slowHooks?: number;
  /** Number of partitions of this node that it has yet to relabel. */
  readonly unlabelledPartitions?: number;
  /** Number of keys that this node has relabelled. */
  readonly relabelled?: number;
  /** Number of times that the function `labels` threw, or exceeded a limit. */
  readonly labelErrors?: number;
  /** Searches that have rejected because of such an error, including those that a gateway then answers partially. */
  readonly blockedSearches?: number;
  /** Number of times that an object could not pass on what it has published. Each is retried. */
  readonly publishErrors: number;
  /** Number of published items and durable calls that their targets do not take now. Later ones wait behind each. */
  readonly stuckItems: number;
  /** Number of durable calls that a `PermanentError` has dropped, and of items that were discarded. */
  readonly droppedItems: number;
  /** Number of times that the disk has failed. */
  readonly storageErrors: number;
  /** Number of messages of other nodes that could not be read. */
  readonly malformed: number;
}

/** Returns what messages and lists have in place of a key. */
export type NameOf = (key: string) => string;

/** The length of the data of a key, in bytes. */
export interface KeySize {
  /** Its key. */
  readonly key: string;
  /** Size of its data, in bytes. */
  readonly size: number;
}

/** Counters that their owners increase. */
export type ObjectCounts = {
  -readonly [K in keyof ObjectCounters]-?: number;
};

/** Returns counters that are 0. */
export function newCounts(): ObjectCounts {
  return {
    calls: 0,
    retries: 0,
    refusedCalls: 0,
    expiredCalls: 0,
    waitingCalls: 0,
    partitions: 0,
    ownedPartitions: 0,
    partitionsWithoutOwner: 0,
    partitionsWithoutCopies: 0,
    underReplicatedPartitions: 0,
    missingVoters: 0,
    frozen: 0,
    objects: 0,
    watchedKeys: 0,
    loaded: 0,
    memoryEvictions: 0,
    memoryWaits: 0,
    claimed: 0,
    handedOver: 0,
    lost: 0,
    repaired: 0,
    alarmErrors: 0,
    hookErrors: 0,
    slowHooks: 0,
    unlabelledPartitions: 0,
    relabelled: 0,
    labelErrors: 0,
    blockedSearches: 0,
    publishErrors: 0,
    stuckItems: 0,
    droppedItems: 0,
    storageErrors: 0,
    malformed: 0,
  };
}
