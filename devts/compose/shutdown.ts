/**
 * Lets an application end in order when the operating system asks it to stop. Signals belong to the
 * whole process, so all nodes of an application share the listener.
 */
import { ClosedError, type DrainOptions, type Node } from "@devts/node";
import {
  announceExit,
  loggerOf,
  type OptionNames,
  optionsError,
  propertiesOf,
  warnOfUnknown,
} from "@devts/node/internal";
import {
  endConnections,
  endWebServers,
  pause,
  stopWebServers,
  watchWebServers,
} from "./web_servers.ts";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
/** Time within which a second signal counts as the same request, in ms. */
const SAME_REQUEST = 1_000;

/** Default of the time limit, in ms, as that of `drain`. */
const TIMEOUT = 10_000;

/** A node that the application drains before it ends. */
interface Leaving {
  readonly node: object;
  readonly timeout: number;
  before(): unknown;
  stopServers(): unknown;
  drain(timeout: number): Promise<unknown>;
}

/** Options of {@linkcode exitOnSignal}. */
export interface ExitOptions extends DrainOptions {
  /**
   * Called first, while the node still works. The application continues once the result has
   * resolved, or after half of the `timeout`. Meanwhile, `/ready` of `inspect` answers 503.
   *
   * @default {none}
   */
  readonly before?: () => unknown;
  /**
   * Stops the web servers of the application, and resolves once they have answered their requests. It is called after
   * `before`. Without it, devts finds the servers by wrapping `Deno.serve` and the responses of `node:http`.
   *
   * @default {none}
   */
  readonly stopServers?: () => unknown;
}

const OPTIONS: OptionNames<ExitOptions> = {
  timeout: true,
  before: true,
  stopServers: true,
};

const nodes = new Set<Leaving>();
let isStopping = false;
/** The status with which the process exits. */
let status = 0;

/**
 * Lets an application finish its work when it gets SIGTERM or SIGINT (Ctrl-C), and ends it with
 * status 0:
 *
 * 1. It calls `before`.
 * 2. The web servers of the application stop accepting connections, and answer the requests that they
 *    have. From the signal on, each answer ends its connection. This concerns `Deno.serve` and
 *    `node:http`, also in Hono and Express. Both steps take at most half of the `timeout`.
 * 3. The node drains.
 * 4. The process exits once the complete answers are written, or at the end of the `timeout`. Requests
 *    without a complete answer fail.
 *
 * With several nodes, the process exits after the last one. If the application fails meanwhile, the
 * error is printed, and the status is 1.
 *
 * The last server that owns objects also waits for `callOnly` nodes that are draining. A server of a frozen
 * cluster does not wait for the end of the freeze, so work whose result it cannot store may run again.
 *
 * Open streams differ by runtime. `node:http` cuts event streams, and in Bun it accepts connections until all
 * answers are written. `Deno.serve` accepts requests until the node has drained if it has open WebSockets. While
 * one of its responses is an open stream, others can be cut off at the exit.
 *
 * Further signals within 1 s have no effect, because a terminal and a task runner may both
 * send one. After that, another signal ends the process at once. If other code calls `process.exit` before
 * a node has drained, as the signal listener of Next.js does, that node logs a warning.
 *
 * @example
 * ```ts
 * import { createNode, exitOnSignal } from "@devts/devts";
 *
 * await using node = createNode({ cluster: "demo" });
 * exitOnSignal(node, { timeout: 8_000 });
 * ```
 *
 * @returns Dispose it to stop listening. This also happens when the node closes.
 * @throws {RangeError} If the timeout is out of range.
 */
export function exitOnSignal<E extends object>(
  node: Node<E>,
  options: ExitOptions = {},
): Disposable {
  const { timeout = TIMEOUT, before = () => {}, stopServers } = options;
  if (typeof node !== "object") {
    const error = new TypeError("Cannot exit on a signal: pass the node first");
    throw optionsError(error, exitOnSignal, options, OPTIONS);
  }
  if (typeof timeout !== "number" || !(timeout >= 1 && timeout < 2 ** 31)) {
    const given = typeof timeout === "string" ? `"${timeout}"` : timeout;
    throw new RangeError(
      `Cannot exit on a signal: the timeout must be a number from 1 to 2^31 - 1 ms, not ${given}`,
    );
  }
  warnOfUnknown(loggerOf(node), options, OPTIONS);
  if (stopServers === undefined) watchWebServers();
  else if (typeof stopServers !== "function") {
    throw new TypeError(
      "Cannot exit on a signal: stopServers must be a function, such as () => server.shutdown()",
    );
  }
  const leaving: Leaving = {
    node,
    timeout,
    before,
    stopServers: stopServers ?? (() => {}),
    drain: (timeout) => node.drain({ timeout }),
  };
  if (nodes.size === 0) listen();
  nodes.add(leaving);
  const dispose = (): void => {
    if (!nodes.delete(leaving) || nodes.size > 0 || isStopping) return;
    ignore();
  };
  node.closed.then(dispose);
  return { [Symbol.dispose]: dispose };
}

/** Returns true if the application will end soon, so that a load balancer should send nothing to the node. */
export function isLeaving(node: object): boolean {
  return isStopping && [...nodes].some((leaving) => leaving.node === node);
}

function stop(): void {
  if (isStopping) return;
  isStopping = true;
  endConnections();
  setTimeout(ignore, SAME_REQUEST);
  const { process } = globalThis;
  // The signal may have ended the reader of the output. To report that would fail again, for ever.
  for (const output of [process.stdout, process.stderr]) {
    output.on("error", () => {});
  }
  process.on("uncaughtException", report);
  process.on("unhandledRejection", report);
  leave([...nodes]).finally(() => process.exit(status));
}

/** Runs before the other listeners of a signal, as they may exit before `stop` is called. Deno ignores that order. */
function watchExit(): void {
  // `Deno.exit` emits only this event.
  if (typeof Deno !== "undefined") addEventListener("unload", warnOfExit);
  else globalThis.process.off("exit", warnOfExit).on("exit", warnOfExit);
}

function warnOfExit(): void {
  for (const { node } of nodes) {
    loggerOf(node).warn(
      "the process exits before this node has drained, so its running work is cut off and may run again; let only exitOnSignal() exit after a signal: move the work of other listeners to its option `before`, and start Next.js with NEXT_MANUAL_SIG_HANDLE=true",
    );
  }
}

/** Ends the work of the application: first that which needs the nodes, then the nodes. */
async function leave(all: readonly Leaving[]): Promise<void> {
  const start = performance.now();
  const limit = Math.max(...all.map(({ timeout }) => timeout));
  const work = Promise.all(all.map(async ({ before }) => await before()))
    .catch(report).then(() => {
      for (const { node } of all) announceExit(node);
      const own = all.map(async ({ stopServers }) => await stopServers());
      return Promise.all([stopWebServers(), ...own]);
    }).catch(report);
  await Promise.race([work, pause(limit / 2)]);
  const taken = performance.now() - start;
  await Promise.all(
    all.map(({ timeout, drain }) =>
      drain(Math.max(1, timeout / 2, timeout - taken))
    ),
  );
  const rest = start + limit - performance.now();
  await Promise.race([endWebServers().catch(report), pause(rest)]);
}

/**
 * Keeps an uncaught error from ending the process before its nodes have drained. Calls that the
 * program awaits, such as `join` or `ready` of objects, fail when their node closes.
 */
function report(error: unknown): void {
  if (saysClosed(error) || saysClosed(propertiesOf(error).cause)) return;
  status = 1;
  // deno-lint-ignore no-console -- the runtime would print the error, too
  console.error(error);
}

function saysClosed(error: unknown): boolean {
  return error instanceof ClosedError ||
    error instanceof Error && Reflect.get(error, "reason") === "closed";
}

// An import of `node:process` would delay the start of each program by 10 ms, and take 2.5 MB.
function listen(): void {
  for (const signal of SIGNALS) {
    globalThis.process.prependListener(signal, watchExit);
    globalThis.process.on(signal, stop);
  }
}

/** Restores the default: a signal ends the process at once. */
function ignore(): void {
  for (const signal of SIGNALS) {
    globalThis.process.off(signal, watchExit);
    globalThis.process.off(signal, stop);
  }
}
