/** The adapter of postgres.js, and of `Bun.SQL`, which has the same interface. */
import {
  originOfSection,
  outsideSections,
  type Properties,
  propertiesOf,
} from "@devts/node/internal";
import { endedError, Gate } from "./gate.ts";
import {
  at,
  type Body,
  has,
  invoke,
  type Library,
  queryBy,
} from "./library.ts";

/** The methods that send a query. */
const AWAITING: readonly unknown[] = ["then", "catch", "finally"];
const SENDING: readonly unknown[] = [...AWAITING, "execute", "forEach", "run"];
/** The methods that send it later, through `this`. */
const STREAMING: readonly unknown[] = ["cursor", "readable", "writable"];
/** Version 4 announces each `begin` of a pool here, in the async context of its caller. */
const BEGINS = "tracing:postgres:transaction:start";

export const SQL: Library = {
  owns: (value) => has(value, "unsafe"),
  transactionOf: (value) => ({
    query: queryBy(value, "unsafe"),
    isAutocommit: () => isPool(value),
  }),
  poolOf(key) {
    if (!isPool(key)) return null;
    const options = at(key, "options");
    // Version 4 raises that value to 1.
    if (Number(options.max_pipeline) !== 0) return { key, size: options.max };
    throw new TypeError(
      "Cannot run once(): with max_pipeline: 0, begin() of postgres.js fails, and leaves its transaction open. Remove that option",
    );
  },
  poolMethod(sql) {
    // Only postgres.js has this option. It sends a query to the handler of its pool or its transaction.
    if (!("shared" in at(sql, "options"))) return;
    const query = propertiesOf(invoke(sql, "unsafe", ""));
    return {
      owner: Object.getPrototypeOf(query),
      name: "handle",
      pool: at(query, "handler"),
      poolOf: (one) => one.executed ? null : at(one, "handler"),
      beforeUse(one): void {
        reserveFirst(one, has(sql, "reserve"));
        unprepareCommit(one);
      },
    };
  },
  async transact(pool, body) {
    const held = new HeldSql();
    try {
      await invoke(pool, "begin", (sql: Properties) => held.run(sql, body));
    } finally {
      held.release();
    }
  },
};

/**
 * Version 3 reserves the connection of a `begin` in the query's option `onexecute`, and skips that if the query fills
 * a pipeline or a socket. The pool's next statements then run in a transaction that nobody commits. So a harmless query
 * goes first, until one gets that call. `sql.reserve()` is no alternative: it can wait forever, and reports no lost
 * connection.
 */
function reserveFirst(begin: Properties, canWait: boolean): void {
  const options = at(begin, "options");
  const { constructor, handler } = begin;
  if (!has(options, "onexecute")) return;
  async function send(): Promise<void> {
    let connection: Properties | undefined;
    // As this returns nothing, the pool sends no further query there until this one has ended.
    function onexecute(one: Properties): void {
      // With several hosts, only this hook reports the loss of a new connection.
      connection = Object.assign(one, { onclose: begin.reject });
    }
    while (!connection) {
      const args = [["select 1"], [], handler, null, {
        simple: true,
        onexecute,
      }];
      await invoke(Reflect.construct(constructor, args), "forEach", () => {
        if (!connection) return;
        // Before version 3.4, a connection cannot stay reserved outside of a transaction.
        if (!canWait) return start();
        // The library may still repeat an earlier query there. It calls `reserved` when all of them have ended.
        const reserved = Object.assign(start, { release: true });
        Object.assign(connection, { reserved });
      });
    }
    function start(): void {
      invoke(options, "onexecute", connection);
      invoke(propertiesOf(connection), "execute", begin);
    }
  }
  Object.assign(begin, {
    handler: () =>
      outsideSections(send).catch((error) => invoke(begin, "reject", error)),
  });
}

/**
 * Version 3 prepares its `commit`. Behind a pooler, the backend may not know that statement, which fails the
 * transaction. The library then repeats it, and reports the rollback as a success.
 */
function unprepareCommit(query: Properties): void {
  if (at(query, "strings")[0] !== "commit") return;
  Object.assign(at(query, "options"), { prepare: false });
}

/** A transaction has `savepoint`, and a reserved connection `release`. */
function isPool(value: Properties): boolean {
  return has(value, "begin") && !has(value, "savepoint") &&
    !has(value, "release");
}

/**
 * A connection during one transaction. If it breaks, postgres.js rejects `begin` at once, and would send later
 * statements wherever it connects next. So nothing is sent after `release`, not even the library's `rollback`.
 */
export class HeldSql {
  #gate = new Gate();
  #isReleased = false;

  /** Runs the callback of `begin`. */
  run(sql: Properties, body: Body): Promise<void> {
    const gate = this.#gate = new Gate();
    const send = queryBy(sql, "unsafe");
    const unwatch = watchBegins(sql, gate);
    return body({
      given: gated(sql, gate),
      gate,
      isPipelined: true,
      query: (...args) =>
        this.#isReleased ? Promise.reject(endedError()) : send(...args),
    }).finally(unwatch).finally(() => this.#isReleased && never());
  }

  release(): void {
    this.#isReleased = true;
    this.#gate.close("rollback");
  }
}

/** Reports each transaction that the function begins in the same database, until the result is called. */
function watchBegins(sql: Properties, gate: Gate): () => void {
  function onBegin(message: unknown): void {
    if (originOfSection() !== gate) return;
    const query = propertiesOf(invoke(sql, "unsafe", ""));
    const { database } = at(query, "handler", "options");
    if (propertiesOf(message).database === database) gate.onBegin?.();
  }
  // Bundles for browsers may contain this file, so it has no import of that module.
  const begins = globalThis.process
    .getBuiltinModule("node:diagnostics_channel").channel(BEGINS);
  begins.subscribe(onBegin);
  return () => begins.unsubscribe(onBegin);
}

function never(): Promise<never> {
  return new Promise(() => {});
}

/** Returns a stand-in for the `sql` of a transaction or a savepoint. */
function gated(sql: Properties, gate: Gate): Properties {
  return new Proxy<Properties>(sql, {
    apply: (target: unknown, self, args): unknown =>
      typeof target === "function" &&
      gatedQuery(target.apply(self, args), gate),
    get(target, name): unknown {
      const value: unknown = Reflect.get(target, name);
      if (typeof value !== "function") return value;
      // In version 4, `begin` of a transaction also makes a savepoint.
      if (name === "savepoint" || name === "begin") {
        return (...args: unknown[]) =>
          gate.pass(() => savepoint(target, name, args, gate));
      }
      if (name !== "unsafe" && name !== "file" && name !== "batch") {
        return value;
      }
      return (...args: unknown[]) =>
        gatedQuery(invoke(target, name, ...args), gate);
    },
  });
}

/** A query is sent when it is awaited, which can be long after it was created. Other values pass unchanged. */
function gatedQuery(query: unknown, gate: Gate): unknown {
  if (!has(propertiesOf(query), "execute")) return query;
  let isSent = false;
  return new Proxy(propertiesOf(query), {
    get(target, name, proxy): unknown {
      const value: unknown = Reflect.get(target, name);
      if (typeof value !== "function" || name === "constructor") return value;
      return (...args: unknown[]): unknown => {
        if (STREAMING.includes(name)) {
          return gatedStream(
            name,
            (all) => value.apply(proxy, all),
            args,
            gate,
          );
        }
        const isFirstSend = !isSent && SENDING.includes(name);
        if (isFirstSend && !(isSent = gate.admit())) {
          if (!AWAITING.includes(name)) throw gate.refusal();
          const refusal = propertiesOf(gate.refuse());
          return invoke(refusal, String(name), ...args);
        }
        const result: unknown = value.apply(target, args);
        if (isFirstSend) {
          // A failure that the function ignores still fails its transaction.
          invoke(
            target,
            "then",
            undefined,
            (error: unknown) => gate.noteFailure(error),
          );
        }
        return result === target ? proxy : result;
      };
    },
  });
}

/** Opens a cursor or a `copy` that ends before the rollback. postgres.js ends the process if one outlives its backend. */
function gatedStream(
  method: unknown,
  open: (args: unknown[]) => unknown,
  args: unknown[],
  gate: Gate,
): unknown {
  if (method === "readable") return open(args);
  if (method === "writable") {
    return Promise.resolve(open(args)).then(propertiesOf).then((stream) => {
      invoke(
        stream,
        "once",
        "close",
        gate.onRollback(() => invoke(stream, "destroy")),
      );
      return stream;
    });
  }
  const onRows = args.at(-1);
  if (typeof onRows !== "function") return gate.read(open(args));
  return open(args.with(-1, (rows: unknown) => {
    const { promise, resolve, reject } = Promise.withResolvers();
    Promise.resolve(onRows(rows)).then(resolve, reject)
      .finally(gate.onRollback(() => reject(endedError())));
    return gate.handledAfterRollback(promise);
  }));
}

/** The library never learns that a callback has ended behind a closed gate, as it would send `rollback to`. */
function savepoint(
  sql: Properties,
  method: string,
  args: unknown[],
  gate: Gate,
): unknown {
  const late = Promise.withResolvers<never>();
  const wrapped = args.map((work) =>
    typeof work !== "function" ? work : async (inner: Properties) => {
      try {
        const result: unknown = work(gated(inner, gate));
        return await (Array.isArray(result) ? Promise.all(result) : result);
      } finally {
        if (!gate.admit()) {
          late.reject(gate.refusal());
          await never();
        }
      }
    }
  );
  return Promise.race([invoke(sql, method, ...wrapped), late.promise]);
}
