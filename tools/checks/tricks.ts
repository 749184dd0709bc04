/**
 * A **trick** is code that guesses, or that changes what devts does not own. Tricks break when a runtime, a bundler or a
 * library changes, so new code uses none: see "Rules for the code" in `CONTRIBUTING.md`. This file lists the
 * exceptions. `tricks_test.ts` fails if the code has more or fewer.
 *
 * These further ones have no form that a search can find:
 *
 * - `result_holders.ts` looks for the ids of steps in an idempotency key, as applications pass only that string.
 * - `outgoing_calls.ts` attributes a call to the method of the same microtask, if that method has awaited for the first time, and so has no async context.
 * - `watched_promise.ts` notices an `await` by a getter, to report failures that nobody awaits.
 * - `shared_callbacks.ts` recognizes `Promise.race` by the callbacks that it passes to `then`, only to refuse a swallowed message.
 * - `pg_pool.ts` removes broken connections from a pool of pg by private methods, as Drizzle never releases them.
 * - `libraries/sql.ts` reads the pool and the text of a query from its fields, which `Bun.SQL` keeps under symbols.
 * - `libraries/orms.ts` wraps the request handler of Prisma 7, which sends the requests of one tick in one async context, and reads its open savepoints.
 * - `held_connection.ts` recognizes the `begin`, `commit` and `rollback` of an ORM by their text, as no ORM announces them.
 * - `jobs/rows.ts` marks a cancelled job by the text of its error, which is a stored format.
 *
 * @module
 */
import { scan } from "./scan.ts";

/** The usual forms of each kind of trick. They cannot find all, so a review must still look. */
const FORMS = {
  /** Changes a global, or an object of another library. */
  patch: [
    /\bReflect\.(?:set|defineProperty)\(/,
    /\bObject\.(?:assign|definePropert(?:y|ies))\(\s*(?!(?:this|error|context|signal)\b)\w+,/,
    /(?<!: (?:typeof )?)\b(?:globalThis|Promise|Error|Deno|Date|Math|\w+\.prototype)\.(?!exitCode)\w+ (?:\?\?)?= /,
    /\.(?:rawListeners\(|removeAllListeners = )/,
  ],
  /** Decides from the stack of an error. */
  stack: [
    /(?<!function )\bis(?:Of)?Program\(/,
    /\.stack\)?\??\.(?:includes|match)\(/,
    /\.test\([\w.]*stack/,
  ],
  /** Decides from the source text of a function or a class. */
  source: [
    /\bFunction\.prototype\.toString\b/,
    /\bString\((?:\w+\.constructor|behaviour|handler|work|Class)\)/,
  ],
  /** Decides from the message of an error. */
  message: [
    /(?:\bmessage|\b(?:reason|message)Of\(\w+\))\??\.(?:includes|startsWith|endsWith|match)\((?!(?:causes?|reason)\))/,
    /\.test\(\s*(?:(?:\w+\.)?message\b|(?:reason|message)Of\(|String\(error)/,
  ],
  /** Counts microtasks, or spins on them. */
  microtasks: [
    /\b(?:for|while) \(.*\)\s*\{?\s*await (?:null|Promise\.resolve\(\))/,
    /(?:await (?:null|Promise\.resolve\(\));\s*){2}/,
    /\.then\(\)\s*\.then\(/,
  ],
} as const;

/** A file, the kind and number of its tricks, and why it needs them. */
type Allowed = readonly [
  file: string,
  kind: keyof typeof FORMS,
  count: number,
  reason: string,
];

const NO_CODE = "These errors have no code that tells their cause.";
const LINE =
  "An error points at the line of the application that has caused it.";
const REMEDY = "It adds a remedy to the message of an error.";
const OWN = "The object belongs to devts.";

/** All tricks of the published code. Only the last group may grow. */
export const ALLOWED: readonly Allowed[] = [
  // Documented features stand on these. Where a reason names an alternative, applications should prefer that.
  [
    "node/common/promise_methods.ts",
    "patch",
    3,
    "A run must await the branches of `Promise.all`, and the loser of a `Promise.race` must not swallow a message.",
  ],
  [
    "node/common/rejections.ts",
    "patch",
    1,
    "An unhandled rejection in a workflow would end each server that replays the run. `once` shares its listener, for the statements that a rollback rejects.",
  ],
  [
    "devts/postgres/libraries/library.ts",
    "patch",
    1,
    "A stand-in passes the application's own assignments on, as a proxy without a trap does.",
  ],
  [
    "devts/compose/web_servers.ts",
    "patch",
    4,
    "`exitOnSignal` stops web servers that nobody has passed to it. Alternative: its option `stopServers`.",
  ],
  [
    "devts/postgres/libraries/loan.ts",
    "patch",
    1,
    "`once` gates the connection that a pool lends to an ORM, and refuses statements on that pool. No library has a hook for either.",
  ],
  [
    "devts/postgres/libraries/pg.ts",
    "patch",
    2,
    "Prisma 8 recognizes its connections by their identity, so the gate cannot be a stand-in.",
  ],
  [
    "node/objects/owner/store/pauses.ts",
    "microtasks",
    2,
    "No API reveals whether the promise of a method has settled, which decides whether a refusal undoes it, and which changes share a write.",
  ],
  [
    "devts/adapters/express_session.ts",
    "patch",
    1,
    "A session remembers what was loaded, so that only its changes are saved.",
  ],
  [
    "devts/testing/globals.ts",
    "patch",
    2,
    "The test clock and `simulateApp` exist to replace the timers.",
  ],
  [
    "devts/testing/simulation/event_loop.ts",
    "patch",
    1,
    "A test runner would report the rejections of simulated processes that have died.",
  ],
  [
    "devts/testing/simulation/env.ts",
    "patch",
    1,
    "A stand-in passes the application's own assignments on, as a proxy without a trap does.",
  ],
  [
    "routing/sim/sealed.ts",
    "patch",
    2,
    "The simulator proves that code uses no real clock.",
  ],
  [
    "devts/gateway/users.ts",
    "source",
    1,
    "Only the source shows private fields, which would let two users share an id. Alternative: `userId`.",
  ],
  [
    "devts/work/attempts/conversion.ts",
    "source",
    1,
    "A result with only private fields is refused, and not stored as `{}`.",
  ],
  [
    "node/objects/client/handles.ts",
    "source",
    1,
    "A call of a field that holds a function throws an error that programs can catch.",
  ],

  // The runtime or the library offers no other way.
  [
    "node/objects/labels/label_rules.ts",
    "source",
    1,
    "Only the source shows that a deploy may have changed labels. A false alarm costs a check. Alternative: `labelVersions`.",
  ],
  [
    "node/common/async_context.ts",
    "patch",
    1,
    "Handlers must not run in the request that has imported devts. No public call returns an empty async context, so it also uses the internals of Deno.",
  ],
  [
    "devts/compose/browser_symbols.ts",
    "patch",
    1,
    "Safari lacks `Symbol.dispose`.",
  ],
  [
    "devts/define/errors.ts",
    "patch",
    1,
    "Only the class on the right of `instanceof` can accept the errors of its copy in another bundle.",
  ],
  [
    "devts/documents/client.ts",
    "patch",
    1,
    "It sets the `binaryType` of the socket that it was given.",
  ],
  [
    "routing/nats/client.ts",
    "patch",
    2,
    "The client of NATS removes the error listener of its socket, so a late error would end the process. It hides its transport class, so devts wraps the transports of its own connections.",
  ],
  [
    "transport/sockets.ts",
    "patch",
    1,
    "Deno loses the open socket if the signal of `connect` throws.",
  ],
  ["devts/postgres/dial.ts", "message", 1, NO_CODE],
  ["node/coordination/nats.ts", "message", 2, NO_CODE],
  ["node/storage/sqlite/errors.ts", "message", 3, NO_CODE],
  ["transport/tls_handshake.ts", "message", 2, NO_CODE],
  ["devts/compose/secure.ts", "message", 3, NO_CODE],
  ["node/network/handshakes.ts", "message", 2, NO_CODE],

  // These only shape errors and log lines. New code passes `isOwn`, or marks its errors with `withBrand`.
  ["node/common/call_sites.ts", "patch", 2, LINE],
  ["node/common/call_sites.ts", "stack", 4, LINE],
  ["node/common/watched_promise.ts", "message", 1, LINE],
  ["node/common/watched_promise.ts", "microtasks", 1, LINE],
  ["node/common/watched_promise.ts", "stack", 1, LINE],
  ["node/errors.ts", "stack", 1, LINE],
  ["node/event_reports.ts", "stack", 1, LINE],
  ["node/node.ts", "stack", 1, LINE],
  ["devts/compose/create_node.ts", "message", 1, LINE],
  [
    "node/objects/owner/calls/method_errors.ts",
    "stack",
    1,
    "The log shows a `RangeError` of devts as a mistake, but not one that a method throws on purpose.",
  ],
  ["devts/cli/cluster_session.ts", "message", 1, REMEDY],
  ["node/behaviours/behaviour.ts", "source", 1, REMEDY],
  ["node/interest/recipients.ts", "message", 1, REMEDY],
  ["node/objects/owner/store/key_store.ts", "message", 1, REMEDY],
  ["node/objects/owner/store/key_store.ts", "patch", 1, REMEDY],

  // These only affect speed.
  [
    "devts/topics/client/publisher.ts",
    "microtasks",
    1,
    "Callers that publish again at once share the next commit.",
  ],
  [
    "transport/frame_reader.ts",
    "microtasks",
    1,
    "A reply is written before the next read begins.",
  ],

  // These only have the form of a trick.
  ["devts/client/transport.ts", "patch", 1, OWN],
  ["devts/gateway/mod.ts", "patch", 1, OWN],
  ["devts/gateway/openapi.ts", "patch", 1, OWN],
  ["devts/gateway/users.ts", "patch", 1, OWN],
  ["devts/inspect/telemetry.ts", "patch", 1, OWN],
  ["devts/work/attempts/results.ts", "patch", 1, OWN],
  ["node/common/brand.ts", "patch", 1, OWN],
  ["node/common/freeze.ts", "patch", 1, OWN],
  ["node/objects/owner/calls/method_errors.ts", "patch", 1, OWN],
];

/** Returns the kinds of tricks in a module, each with its number. */
export function tricksIn(source: string): [kind: string, count: number][] {
  const { code } = scan(source);
  return Object.entries(FORMS).flatMap(([kind, forms]): [string, number][] => {
    const { length } = forms.flatMap((form) =>
      code.match(new RegExp(form, "g")) ?? []
    );
    return length > 0 ? [[kind, length]] : [];
  });
}
