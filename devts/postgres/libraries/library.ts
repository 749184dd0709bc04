/** The interface between devts and a driver or an ORM. An adapter recognizes its library by its methods, so devts depends on none. */
import { type Properties, propertiesOf } from "@devts/node/internal";
import { Gate } from "./gate.ts";

/** Runs a statement with its parameters, and resolves to its rows. */
export type Query = (
  text: string,
  ...values: string[]
) => Promise<readonly unknown[]>;

/** A transaction that the application has begun. */
export interface Transaction {
  readonly query: Query;
  /** Returns true if the last statement is known to have run outside of a transaction, as in a pool. */
  isAutocommit(): boolean;
  /** Describes a setting with which the library can commit a part of a transaction. */
  readonly hazard?: string;
}

/** A transaction that a library has begun for `once`. */
export interface Begun {
  /** The transaction that the function of the application gets. Its statements pass `gate`. */
  readonly given: unknown;
  readonly gate: Gate;
  /** `true` if they do not pass it, so that the rollback has to wait for the function. */
  readonly isUngated?: boolean;
  /** `true` if the connection is hidden, and may lack the error listener without which pg ends the process. */
  readonly mayCrashIfTerminated?: boolean;
  /** `true` if the database runs no other statement until this transaction ends. */
  readonly isExclusive?: boolean;
  /** `true` if several statements can be answered in one turn of the event loop. */
  readonly isPipelined?: boolean;
  /** `true` if `begin` travels with the next statement, although a subclass of the client may look for it. */
  readonly hidesBegin?: boolean;
  /** Runs the statements of devts, which do not pass the gate. */
  readonly query: Query;
  /** `true` if a statement costs less without parameters, as the driver prepares none. */
  readonly prefersLiterals?: boolean;
  /** Sends a statement behind all earlier ones, and leaves the transaction open. The default is `select 1`. */
  probe?(): Promise<unknown>;
  /** Returns true if the driver knows that the transaction is open, and that all its statements have succeeded. */
  isIntact?(): boolean;
  /** Returns true if the driver knows that PostgreSQL has ended the transaction, as it was idle for too long. */
  hasIdledOut?(): boolean;
  /** Returns whether the function has sent a statement after it had ended the transaction, if the driver knows that. */
  hasSentOutside?(): boolean | undefined;
  /** Aborts at the library's own time limit for a transaction. */
  readonly expired?: AbortSignal;
  /** `true` if the library rolls back at that limit by itself, without stopping the work. */
  readonly expiresUnseen?: boolean;
  /** Closes the connection, so that its pool replaces it. */
  destroy?(): void;
}

/** The body of a transaction. If it rejects, the library rolls back. */
export type Body = (begun: Begun) => Promise<void>;

/** The connections behind a database of the application. */
export interface Pool {
  /** The same object for all databases that share these connections, as far as the library reveals that. */
  readonly key: object;
  /** Maximum number of connections. It is no number if the library hides it. */
  readonly size?: unknown;
}

/** The method through which a library gets a connection. `../once/pool_guard.ts` wraps it. */
export interface PoolMethod {
  readonly owner: unknown;
  readonly name: string;
  /** The object that stands for the pool. The default is `owner`. */
  readonly pool?: object;
  /** Returns that object for a call that uses a pool, and otherwise `null`. The default returns `self`. */
  readonly poolOf?: (self: Properties, argument: unknown) => object | null;
  /** Is called before the method, if the function behind this gate makes a call that does not use the pool. */
  readonly check?: (argument: unknown, gate: Gate) => void;
  /** Is called before the method, if the call belongs to a transaction of `once`. */
  readonly beforeUse?: (self: Properties) => void;
}

/** The adapter of a library. */
export interface Library {
  /** Returns true for each pool, connection and transaction of this library. */
  owns(value: Properties): boolean;
  /** Returns the transaction that such a value stands for, or `null`. */
  transactionOf(value: Properties): Transaction | null;
  /** Returns the pool of such a value; `null` for a transaction and for a single connection. */
  poolOf(value: Properties): Pool | null;
  poolMethod?(database: Properties): PoolMethod | undefined;
  /** Runs a body in a new transaction, and then commits or rolls back. */
  transact(database: Properties, body: Body): unknown;
  /** Returns the error of the driver, if the library has wrapped it. */
  unwrap?(error: Properties): unknown;
}

/** Adapts a transaction of which devts does not know how it sends statements. */
export function ungated(given: unknown, query: Query): Begun {
  const gate = new Gate();
  return { given, query, gate, isUngated: true, mayCrashIfTerminated: true };
}

/** Returns true if an object has all these methods. */
export function has(object: Properties, ...methods: string[]): boolean {
  return methods.every((name) => typeof object[name] === "function");
}

/** Calls a method, if the object has it. */
export function invoke(
  object: Properties,
  name: string,
  ...args: unknown[]
): unknown {
  const method = object[name];
  return typeof method === "function" ? method.apply(object, args) : undefined;
}

/** Returns the properties of a nested object. There are none if it is missing. */
export function at(object: Properties, ...path: string[]): Properties {
  return path.reduce((outer, name) => propertiesOf(outer[name]), object);
}

/** Adapts a function that resolves to rows, or to an object with `rows`. */
export function queryOf(
  run: (text: string, values: string[]) => unknown,
): Query {
  return async (text, ...values) => {
    const result = await run(text, values);
    const rows = Array.isArray(result) ? result : propertiesOf(result).rows;
    return Array.isArray(rows) ? rows : [];
  };
}

/** Adapts a method that takes a text and an array of values. */
export function queryBy(object: Properties, method: string): Query {
  return queryOf((text, values) => invoke(object, method, text, values));
}

/**
 * Returns a stand-in for an object, with some other members.
 *
 * An application wraps a member by reading it, and then assigning to it. Such a wrapper stays on the stand-in: on the
 * object, the member would call it in turn. All other assignments reach the object.
 */
export function standIn(object: Properties, members: Properties): Properties {
  const read = new Map<PropertyKey, unknown>();
  const proxy: Properties = new Proxy(object, {
    get(target, name): unknown {
      if (Object.hasOwn(members, name)) {
        if (!read.has(name)) read.set(name, members[name]);
        return read.get(name);
      }
      const value: unknown = Reflect.get(target, name);
      const isMethod = typeof value === "function" && name !== "constructor";
      return isMethod ? value.bind(target) : value;
    },
    set(target, name, value: unknown, receiver: unknown): boolean {
      const wraps = receiver === proxy && read.has(name);
      if (wraps) read.set(name, value);
      return wraps || Reflect.set(target, name, value, receiver);
    },
    deleteProperty(target, name): boolean {
      if (!read.has(name) || read.get(name) === members[name]) {
        return Reflect.deleteProperty(target, name);
      }
      read.set(name, members[name]);
      return true;
    },
  });
  return proxy;
}
