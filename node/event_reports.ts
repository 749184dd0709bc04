import type { NodeId } from "@devts/routing";
import type { NodeContext } from "./context.ts";
import { isOfProgram, see } from "./common/call_sites.ts";
import { describeThrown, reasonOf } from "./errors.ts";
import type { DeadLetters } from "./events/dead_letters.ts";
import type { Handlers } from "./events/handlers.ts";

/** Maximum number of unhandled names that are logged, once each. */
const UNHANDLED_NAMES = 64;

/** Time before `join` in which events were probably meant for the others, in ms. */
const JUST_BEFORE = 2_000;

/** Counts, logs and reports what goes wrong with events and their handlers. */
export class EventReports {
  readonly #context: NodeContext;
  readonly #deadLetters: DeadLetters;
  readonly #handlers: Pick<Handlers, "lineOf">;
  readonly #unhandled = new Set<string>();
  /** The last event that was sent while this node knew no other one, and the time. */
  #lonely: {
    readonly name: string;
    readonly at: number;
    readonly calledAt: string | null;
  } = { name: "", at: -Infinity, calledAt: null };

  /** Number of running calls of `join`. */
  #joins = 0;

  constructor(
    context: NodeContext,
    deadLetters: DeadLetters,
    { handlers }: { readonly handlers: Pick<Handlers, "lineOf"> },
  ) {
    this.#context = context;
    this.#handlers = handlers;
    this.#deadLetters = deadLetters;
  }

  /** Reports an event for this node alone that has no handler here. */
  unhandled(name: string, from: NodeId, data: () => unknown): void {
    this.#context.counts.unhandled++;
    // The prefix keeps names that look like integers from clustering in the table.
    const key = `n:${name}`;
    if (this.#unhandled.size < UNHANDLED_NAMES && !this.#unhandled.has(key)) {
      this.#unhandled.add(key);
      this.#context.diagnostics.debug(
        `nobody handles "${name}", sent by node "${from}"`,
        { peer: from, event: name },
      );
    }
    this.#deadLetters.unhandled(name, from, data);
  }

  /** Reports an event that does not fit the contract, or cannot be decoded. */
  invalid(name: string, from: NodeId, why: string): void {
    this.#context.counts.invalid++;
    const message = `refused "${name}" of node "${from}": ${why}`;
    const error = new TypeError(message);
    this.#context.diagnostics.fault("contract", error, message, {
      peer: from,
      event: name,
      reason: why,
    });
  }

  /** Reports a handler of an event that threw or rejected. */
  handlerFailed(name: string, from: NodeId, error: unknown): void {
    const what = `a handler of "${name}" failed on an event of node "${from}"`;
    // A function such as `JSON.parse` has no line in the program.
    const isOwn = error instanceof Error && isOfProgram(error);
    const place = isOwn ? "" : see(this.#handlers.lineOf(name));
    this.#failed(what, name, from, error, place);
  }

  /** Reports a handler of a stream that threw or rejected. */
  streamHandlerFailed(name: string, from: NodeId, error: unknown): void {
    const what = `the handler of stream "${name}" of node "${from}" failed`;
    this.#failed(what, name, from, error);
  }

  /** Reports a handler that still runs after 30 s. */
  handlerStuck(name: string, from: NodeId): void {
    this.#context.counts.handlersStuck++;
    const message =
      `a handler of "${name}" still runs 30 s after an event of node "${from}"`;
    this.#context.diagnostics.fault("handler", new Error(message), message, {
      peer: from,
      event: name,
    });
  }

  /** Reports an event that a full feed dropped. */
  overflowed(name: string): void {
    this.#context.counts.overflowed++;
    this.#context.diagnostics.warnSometimes(
      `an event "${name}" was dropped: the loop over node.events() is too slow`,
      { event: name },
    );
  }

  /** Notes an event that was sent while this node knows no other one. */
  alone(name: string): void {
    if (this.#joins > 0) return this.#early(name);
    const { clock, callSites } = this.#context;
    const calledAt = name === this.#lonely.name
      ? this.#lonely.calledAt
      : callSites.lineOf(name);
    this.#lonely = { name, at: clock.now(), calledAt };
  }

  /** The program calls `join`: events that it sent just before were too early. */
  joining(): void {
    this.#joins++;
    const { name, at, calledAt } = this.#lonely;
    if (this.#context.clock.now() - at < JUST_BEFORE) {
      this.#early(name, calledAt);
    }
  }

  /** A call of `join` has ended. */
  joined(): void {
    this.#joins--;
  }

  /** Warns once that an event was sent to nobody because this node has not joined yet. */
  #early(name: string, calledAt = this.#context.callSites.lineOf(name)): void {
    this.#context.diagnostics.warnOnce(
      "early",
      "",
      `"${name}" was sent to no node, as join() has not finished: first await node.join(…), or node.ready({ handles: "${name}" })${
        see(calledAt)
      }`,
      { event: name },
    );
  }

  /** Warns of a name that this node sends and no node handles; `similar`: a handled name. */
  unheard(name: string, similar: string | null): void {
    const advice = similar === null
      ? `check the name, or first await node.ready({ handles: "${name}" })`
      : `is it a misspelling of "${similar}"?`;
    this.#context.diagnostics.warnOnce(
      "unheard",
      name,
      `no node handles "${name}", which this node sends: ${advice}${
        see(this.#context.callSites.lineOf(name))
      }`,
      { event: name },
    );
  }

  /** Warns of deliveries that only handlers of all names acknowledge. */
  caughtAll(name: string): void {
    this.#context.diagnostics.warnOnce(
      "caught",
      name,
      `"${name}" was delivered only to handlers of ">", which get every event: if they only log events, replace \`on\` by \`observe\`, which does not acknowledge`,
      { event: name },
    );
  }

  /** Warns of a delivery that a second member of a group gets while the first may still handle it. */
  slowMember(
    name: string,
    ackTimeout: number,
    slow: NodeId,
    next: NodeId,
  ): void {
    this.#context.diagnostics.warnOnce(
      "slow member",
      name,
      `node "${slow}" has not acknowledged "${name}" within ${ackTimeout} ms, so node "${next}" of its group gets it too, and both may handle it: if the handler needs that long, raise \`ackTimeout\` of \`deliver\``,
      { event: name, peer: slow },
    );
  }

  #failed(
    what: string,
    name: string,
    from: NodeId,
    error: unknown,
    place = "",
  ): void {
    this.#context.counts.handlerErrors++;
    const reason = reasonOf(error);
    const fields = { peer: from, event: name, reason };
    const details = `${what}: ${describeThrown(error)}${place}`;
    this.#context.diagnostics
      .fault("handler", error, `${what}: ${reason}`, fields, details);
  }
}
