/** Lets the simulations of devts check invariants inside owners and replicas. The checks are in `_checks.ts`. */
import type { Version } from "../wire/object_versions.ts";
import type { Answer, Change, Term } from "../wire/replica.ts";

/** The owner of a partition in one epoch. */
export interface Owner {
  readonly copies: readonly string[];
}

/** Gets the steps of the protocol. It neither throws nor changes anything. */
export interface Observer {
  /** An owner has given a key its next version. */
  written(owner: Owner, key: string, from: Version, to: Version): void;
  /** A replica has answered a change. */
  answered(
    owner: Owner,
    host: string,
    change: Change,
    answer: Answer<true>,
  ): void;
  /** A call has arrived, and has run up to its first wait. The reply may be a promise. */
  called(
    owner: Owner,
    key: string,
    call: { readonly id: object },
    reply: unknown,
  ): void;
  /** The call with this id has written its last changes. */
  ended(owner: Owner, key: string, id: object): void;
  /** A replica has stored a promise. */
  promised(replica: object, term: Term): void;
  /** A replica has agreed to a write or a question of an owner. */
  agreed(replica: object, term: Term): void;
  /** A replica replaces a version of a key. */
  applied(key: string, from: Version, to: Version): void;
}

/** `null` except during a simulation. */
export let observer: Observer | null = null;

/** Sets the observer of all owners and replicas. */
export function setObserver(next: Observer | null): void {
  observer = next;
}
