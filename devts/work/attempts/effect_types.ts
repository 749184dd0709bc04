/** The public types of what the handlers of jobs, messages and steps have in common. */
import type { Publisher } from "@devts/node/objects/internal";
import type { TransactionOf } from "../../postgres/once/begin.ts";
import type { Stored } from "./stored_type.ts";

/**
 * The `publish` of objects and handlers.
 *
 * @internal
 */
type Publish = Publisher["publish"];

/** Options of `once`. */
export interface OnceOptions {
  /**
   * Isolation level of the transaction. After a serialization failure or a deadlock, `work` runs again.
   *
   * @default {that of the connection}
   */
  readonly isolation?: "read committed" | "repeatable read" | "serializable";
  /**
   * The pool of `pg` behind a database that hides it, such as Kysely. With it, `once` leaves connections to your other
   * queries, and can terminate a connection that does not answer.
   *
   * @default {the pool that the database reveals}
   */
  readonly pool?: { readonly totalCount: number };
}

/**
 * Runs `work` in a transaction of a pool or an ORM, unless an earlier attempt has committed it. Resolves to the stored
 * result of the attempt that has. It needs the storage `postgres()`, and a handler can call it once.
 */
export type Once = <Database, Result>(
  database: Database,
  work: (transaction: TransactionOf<Database>) => Result | PromiseLike<Result>,
  options?: OnceOptions,
) => Promise<Stored<Result>>;

/** The `once` of a batch. `unseen` has the messages that no earlier attempt has committed, in order, and at least one. */
export type BatchOnce<Message> = <Database>(
  database: Database,
  work: (transaction: TransactionOf<Database>, unseen: Message[]) => unknown,
  options?: OnceOptions,
) => Promise<void>;

/**
 * The part of a handler's context for effects that happen once, however often the handler runs. A spread of the
 * context does not copy it, and the types know that, as this is a class. It exists only as a type.
 */
export declare abstract class Effects<O = Once> {
  /** Commits SQL exactly once. */
  get once(): O;
  /**
   * Adds a job, publishes a message, calls a method, starts a run or sends to one, if the handler succeeds: exactly
   * once, and in order for each target. It takes the arguments of `this.publish()` in an object, and returns at once.
   */
  get publish(): Publish;
}
