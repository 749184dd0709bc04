/**
 * Carries calls to the nodes that own their keys, and the replies back. With several callers, all calls
 * for a node in a turn of the event loop travel as one event, and so do their replies.
 */
import { isPromise } from "../../common/callbacks.ts";
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { FOR_SERVERS } from "../outbox/durable_calls.ts";
import { outsideRequest } from "../../common/async_context.ts";
import { Reader, Writer } from "../../wire/bytes.ts";
import {
  markHandler,
  maxCallSize,
  maxReplySize,
  readCall,
  readCaller,
  readReply,
  readTicket,
  type ReceivedCall,
  type Reply,
  type SentCall,
  type SentId,
  TRACE_METHOD,
  writeCall,
  writeCaller,
  writeReply,
  writeTicket,
} from "../wire/call_messages.ts";
import { type Packer, unpack } from "../../wire/carried_bytes.ts";
import { type Encoder, lengthOf } from "../wire/encoded_values.ts";
import { type Gate, ownerGateOf } from "../admission/gate.ts";
import {
  MISSED,
  readTableNumber,
  writeTableNumber,
} from "../wire/object_messages.ts";
import type { Outcome } from "../../types.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import type { CallRunner } from "../owner/calls/call_runner.ts";
import { encodeError } from "../owner/replies.ts";
import type { LeaseClock } from "../../common/lease_clock.ts";
import type { SharedTable } from "../placement/shared_table.ts";

/** Length of the buffers into which messages are written one after the other, in bytes. */
const BUFFER = 8_192;
/** Room that a buffer needs for another message, in bytes. */
const MIN_ROOM = 512;
/** Interval at which a node tries to report lost replies to a caller, and for how long, in ms. */
const RETRY = 200;
const GIVE_UP = 30_000;
/** Length of arguments from which the owner counts them, in bytes. The windows of the callers bound the shorter ones. */
const LONG = 1_024;

/** Options of a {@linkcode CallChannel}. */
export interface CallChannelContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly exchange: Exchange;
  readonly table: SharedTable;
  readonly ownerClock: LeaseClock;
  readonly runner: CallRunner;
  readonly encoder: Encoder;
  /** Identifies this run of the node. */
  readonly caller: string;
}

/** The calls of this node, as their channel uses them. */
export interface CallTarget {
  /** Handles a reply, which is only valid until this method returns. */
  receive(ticket: number, from: string, reply: Reply): void;
  /** Notes that calls have not reached their node. */
  lost(tickets: readonly number[]): void;
  /** Sends the calls again that a node has not answered, as they or the replies may be lost. */
  repeat(node: string): void;
}

/** The calls or the replies for a node. Those of a turn of the event loop leave together. */
interface Outbox {
  readonly to: string;
  readonly event: "c" | "r";
  readonly flush: () => void;
  /** Middleware may keep a message, so nothing is written over it. */
  writer: Writer;
  /** Position of the open message; -1 if there is none. */
  start: number;
  /** Number of calls or replies in the open message, or in the last one. */
  count: number;
  /** The run of the node that has called. */
  caller: string;
  /** The tickets of the calls in the open message. */
  tickets: number[];
}

/** Sends and receives calls and replies. */
export class CallChannel {
  readonly #target: CallTarget;
  readonly #context: CallChannelContext;
  readonly #packer: Packer;
  readonly #gate: Gate;
  /** Maximum length of a message, in bytes. */
  readonly #maxLength: number;
  readonly #calls = new Map<string, Outbox>();
  readonly #replies = new Map<string, Outbox>();
  /** Callers that do not know yet that calls or replies were lost. */
  readonly #unaware = new Set<string>();
  /** The promise of a message that was sent. All with this outcome have the same one. */
  #sent: Promise<unknown> | null = null;

  constructor(target: CallTarget, context: CallChannelContext) {
    const { scope } = context;
    this.#target = target;
    this.#context = context;
    this.#gate = ownerGateOf(scope);
    this.#packer = context.exchange.packer;
    this.#maxLength = context.exchange.maxBody;
    const options = { reuseBytes: true };
    scope.on(
      "c",
      (calls, { from }) => this.#receiveCalls(calls, from),
      options,
    );
    scope.on("r", (all, { from }) => this.#receiveReplies(all, from), options);
    // A link can end while both nodes stay members.
    scope.onSystem("missed", ({ from }) => {
      target.repeat(from);
      this.#reportLoss(from);
    });
    context.exchange.on(MISSED, (_, from) => {
      target.repeat(from);
      return () => {};
    });
    scope.onSystem("leave", ({ member }) => {
      this.#calls.delete(member.id);
      this.#replies.delete(member.id);
    });
  }

  /** Sends a call to a node. `ticket` names it in the reply. */
  send(to: string, ticket: number, call: SentCall): void {
    const { caller } = this.#context;
    const outbox = this.#open(this.#calls, to, caller, maxCallSize(call));
    if (!outbox) return this.#target.lost([ticket]);
    outbox.tickets.push(ticket);
    writeCall(outbox.writer, ticket, call);
  }

  /** Sends a call together with its trace context and its `handlerLine`. No call has the ticket `spare`. */
  sendWithCarrier(
    to: string,
    ticket: number,
    call: SentCall,
    trace: string | null,
    spare: number,
  ): void {
    const { caller, encoder } = this.#context;
    const { handlerLine } = call.id;
    const args = encoder.encodeList(
      handlerLine === undefined ? [trace] : [trace, handlerLine],
    );
    const carrier = { ...call, epoch: 0, key: "", method: TRACE_METHOD, args };
    const size = maxCallSize(carrier) + maxCallSize(call);
    if (size + MIN_ROOM > this.#maxLength) return this.send(to, ticket, call);
    const outbox = this.#open(this.#calls, to, caller, size);
    if (!outbox) return this.#target.lost([ticket]);
    outbox.tickets.push(ticket);
    writeCall(outbox.writer, spare, carrier);
    writeCall(outbox.writer, ticket, call);
  }

  #reply(to: string, caller: string, ticket: number, reply: Reply): void {
    const size = maxReplySize(reply);
    const writer = this.#open(this.#replies, to, caller, size)?.writer;
    if (!writer) return void this.#reportLoss(to);
    writeTicket(writer, ticket);
    writeReply(writer, reply);
  }

  /**
   * Returns the open message to a node if it has room for `size` more bytes, or else begins another
   * one. Returns `null` if the node is no member.
   */
  #open(
    all: Map<string, Outbox>,
    to: string,
    caller: string,
    size: number,
  ): Outbox | null {
    const known = all.get(to);
    if (known && known.start >= 0) {
      const length = known.writer.at - known.start + size;
      const isFull = length > this.#maxLength;
      if (!isFull && known.caller === caller) {
        known.count++;
        return known;
      }
      this.#flush(known);
    }
    if (!this.#context.scope.members.has(to)) return null;
    const outbox = known ?? this.#add(all, to);
    const { at, bytes } = outbox.writer;
    if (bytes.length !== BUFFER || at + MIN_ROOM > BUFFER) {
      outbox.writer = new Writer(BUFFER);
    }
    const { writer } = outbox;
    outbox.start = writer.at;
    outbox.caller = caller;
    if (all === this.#calls) {
      writeTableNumber(writer, this.#context.table.number);
    }
    writeCaller(writer, caller);
    // If the last batch had several calls, wait for more in this turn. Otherwise, send at once.
    const isBusy = outbox.count > 1;
    outbox.count = 1;
    if (isBusy) this.#context.scope.clock.soon(outbox.flush);
    else queueMicrotask(outbox.flush);
    return outbox;
  }

  #add(all: Map<string, Outbox>, to: string): Outbox {
    const event = all === this.#calls ? "c" : "r";
    const outbox: Outbox = {
      to,
      event,
      caller: "",
      start: -1,
      count: 0,
      tickets: [],
      writer: new Writer(BUFFER),
      flush: () => this.#flush(outbox),
    };
    all.set(to, outbox);
    return outbox;
  }

  #flush(outbox: Outbox): void {
    const { to, event, writer, start, tickets } = outbox;
    if (start < 0) return;
    outbox.start = -1;
    const bytes = writer.bytes.subarray(start, writer.at);
    const { scope } = this.#context;
    let sent: Promise<Outcome>;
    try {
      sent = scope.send(to, event, this.#packer.pack(bytes));
    } catch {
      outbox.tickets = [];
      return this.#lose(outbox, tickets);
    }
    if (sent === this.#sent) return void (tickets.length = 0);
    outbox.tickets = [];
    sent.then(({ nodes }) => {
      if (nodes === 0) this.#lose(outbox, tickets);
      else this.#sent = sent;
    }, () => this.#lose(outbox, tickets));
  }

  #lose({ to, event }: Outbox, tickets: readonly number[]): void {
    if (event === "c") this.#target.lost(tickets);
    else this.#reportLoss(to);
  }

  /** Reports lost calls or replies to a caller, once there is a route to it. */
  async #reportLoss(caller: string): Promise<void> {
    if (this.#unaware.has(caller)) return;
    this.#unaware.add(caller);
    const { exchange, scope: { clock, signal } } = this.#context;
    const end = clock.now() + GIVE_UP;
    while (!signal.aborted && clock.now() < end) {
      if (await exchange.ask(caller, MISSED, () => {}, 5 * RETRY)) break;
      await pause(clock, RETRY, signal);
    }
    this.#unaware.delete(caller);
  }

  #receiveCalls(calls: unknown, from: string): void {
    try {
      outsideRequest(() => this.#readCalls(unpack(calls), from));
    } catch (error) {
      this.#failed(error);
    }
  }

  #readCalls(source: Uint8Array, from: string): void {
    const { table, encoder, ownerClock, runner } = this.#context;
    const reader = new Reader(source);
    table.compare(from, readTableNumber(reader));
    const caller = readCaller(reader);
    const now = ownerClock.now();
    const isGuest = internalsOf(this.#context.scope).isGuest(from);
    while (!reader.done) {
      let call = readCall(reader, caller);
      const carrier = call.method === TRACE_METHOD ? call : null;
      if (carrier) call = readCall(reader, caller);
      const { ticket, id } = call;
      const length = lengthOf(call.args);
      const bytes = length >= LONG && id.after !== undefined ? length : 0;
      if (bytes > 0 && !this.#gate.hasRoom(bytes, false)) {
        this.#reply(from, caller, ticket, "wait");
        continue;
      }
      let reply: Reply | Promise<Reply>;
      try {
        const args = encoder.decodeList(call.args);
        reply = isGuest && call.method.includes(FOR_SERVERS)
          ? runner.refuse(call, "a guest cannot publish from a handler")
          : carrier
          ? this.#executeCarried(carrier, call, args, now)
          : runner.run(call, args, now);
      } catch (error) {
        reply = encodeError(error);
      }
      if (isPromise(reply)) {
        this.#replyLater(from, ticket, id, bytes, reply);
      } else this.#reply(from, caller, ticket, reply);
    }
  }

  #executeCarried(
    carrier: ReceivedCall,
    call: ReceivedCall,
    args: readonly unknown[],
    now: number,
  ): Reply | Promise<Reply> {
    const [trace, line] = this.#context.encoder.decodeList(carrier.args);
    markHandler(call.id, line);
    const run = (): Reply | Promise<Reply> =>
      this.#context.runner.run(call, args, now);
    return this.#context.runner.traced(trace, call.key, call.method, run);
  }

  /** `bytes` count at the gate until then. */
  #replyLater(
    to: string,
    ticket: number,
    id: SentId,
    bytes: number,
    reply: Promise<Reply>,
  ): void {
    const { caller } = id;
    id.notify = (notice) => this.#reply(to, caller, ticket, notice);
    if (bytes > 0) {
      this.#gate.hold(bytes);
      const free = (): void => this.#gate.free(bytes);
      reply.then(free, free);
    }
    reply.then((reply) => this.#reply(to, caller, ticket, reply))
      .catch((error) => this.#failed(error));
  }

  #receiveReplies(replies: unknown, from: string): void {
    try {
      this.#readReplies(unpack(replies), from);
    } catch (error) {
      this.#failed(error);
    }
  }

  #readReplies(source: Uint8Array, from: string): void {
    const reader = new Reader(source);
    // Late ones are for an earlier run of this node.
    if (readCaller(reader) !== this.#context.caller) return;
    while (!reader.done) {
      this.#target.receive(readTicket(reader), from, readReply(reader));
    }
  }

  #failed(error: unknown): void {
    this.#context.exchange.failed(error, "a call");
  }
}
