/** Lets a server measure and delete stored features without their code: see `../objects/inventory`. */

/** The names in a storage. A feature may have several, such as `rooms` and `rooms/table`. */
export interface StoredNames {
  readonly names: readonly string[];
  /** Those that this process has open. */
  readonly open: readonly string[];
  /** The features whose deletion has begun, and is unfinished. */
  readonly deleting: readonly string[];
}

/** A key with its length in bytes, and its alarm in ms since 1970 or 0. */
export interface StoredKey {
  readonly partition: number;
  readonly key: string;
  readonly size: number;
  readonly alarm: number;
}

/** A row, with the position of its key among those that were asked for. */
export type FoundRow = readonly [at: number, name: string, value: Uint8Array];

/** Reads the data under one name. Each method returns a page, which is empty at the end. */
export interface FeatureReader extends AsyncDisposable {
  /** Number of its partitions. It is 0 for a coordination or replicated state, whose keys have no rows. */
  readonly partitions: number;
  /** Returns the next keys, in the order of their partitions. */
  keys(after: StoredKey | undefined): Promise<readonly StoredKey[]>;
  /** Returns the rows of some keys that begin with a prefix. Those of the first key follow the name `after`. */
  rows(
    keys: readonly StoredKey[],
    prefix: string,
    after: string,
  ): Promise<readonly FoundRow[]>;
}

/** A request to begin a deletion. */
export interface Detachment {
  readonly feature: string;
  readonly names: readonly string[];
  /** The version of those names from before the checks. */
  readonly version: string;
  /** The nodes that are known not to use the feature. */
  readonly cleared: readonly string[];
}

/** Why a deletion has not begun: the version has changed, an unchecked server sends heartbeats, or the outbox has rows. */
export type Obstacle = readonly [
  kind: "used" | "server" | "outbox",
  detail: string,
];

/** The features of one cluster in one storage. */
export interface StoredFeatures {
  /** Returns all names, at a cost that does not grow with the number of keys. */
  list(): Promise<StoredNames>;
  read(name: string): Promise<FeatureReader>;
  /** Returns a string that changes whenever a server begins to use one of some names. */
  versionOf(names: readonly string[]): Promise<string>;
  /** Puts the data of a feature out of the reach of all servers, in one commit. */
  detach(request: Detachment): Promise<Obstacle | null>;
  /** Deletes some detached data. Resolves to its length in bytes, or to `null` if nothing is left. */
  purge(feature: string): Promise<number | null>;
}
