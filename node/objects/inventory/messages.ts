/** The requests of the command line to the servers, about their stored features. */
import type { FeatureSize } from "../../behaviours/unused_features.ts";
import {
  type Guard,
  isBoolean,
  isCount,
  isString,
  isStrings,
  shape,
} from "../../common/shapes.ts";

/** A feature in one storage of a server. */
export interface Stored {
  /** Names the storage. All servers with the same database name it alike. */
  readonly place: string;
  readonly name: string;
}

/** A stored feature, as a server lists it. */
export interface Listed extends Stored {
  /** Some of the nodes that use it. */
  readonly users: readonly string[];
  readonly isDeleting: boolean;
}

/** The facts on which a deletion rests. */
export interface Facts {
  readonly version: string;
  /** The voters of the server, and the hosts in the table of owners. Both are empty on a database. */
  readonly voters: readonly string[];
  readonly hosts: readonly string[];
  /** Number of this disk among those hosts, or 0. */
  readonly disk: number;
}

/** The requests. A string in a reply says why the feature cannot be deleted. */
export interface InventoryEvents {
  list(): Listed[];
  measure(request: Stored): FeatureSize;
  /** Replies with false for a database, which backups ask directly. */
  needsBackup(request: Stored): boolean;
  facts(request: Stored): Facts;
  work(
    request: Stored & { readonly addresses: readonly string[] },
  ): string | null;
  detach(request: Stored & { readonly version: string }): string | null;
  purge(request: Stored): number | null;
}

const STORED = { place: isString, name: isString };

export const isStored: Guard<Stored> = shape<Stored>(STORED);
export const isListed: Guard<Listed> = shape<Listed>({
  ...STORED,
  users: isStrings,
  isDeleting: isBoolean,
});
export const isFacts: Guard<Facts> = shape<Facts>({
  version: isString,
  voters: isStrings,
  hosts: isStrings,
  disk: isCount,
});
