/**
 * Questions and answers between the nodes of a behaviour. All that a node has for another one in a
 * turn of the event loop travels as one event, so that a small question costs few bytes and little
 * time. They do not count as requests: calls that wait for a slow method never keep back the writes
 * that these calls wait for.
 */
import { isPromise } from "../../common/callbacks.ts";
import type { Clock } from "@devts/routing";
import {
  internalsOf,
  type ScopeInternals,
} from "../../behaviours/scope_internals.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { wasPaused } from "../../common/pause_detector.ts";
import { copyCheckOf } from "../../coordination/copy_check.ts";
import { Reader, Writer } from "../../wire/bytes.ts";
import { Packer, unpack, type Wire } from "../../wire/carried_bytes.ts";
import {
  ANSWER,
  FROM_GUESTS,
  readMessage,
  TO_GUESTS,
  writeMessage,
} from "../wire/object_messages.ts";

/** The events of a behaviour that uses an {@linkcode Exchange}. */
export interface ExchangeEvents {
  /** One or more messages. */
  m(messages: Wire): void;
  /** Calls, and replies to them: see `call_channel.ts`. */
  c(calls: Wire): void;
  r(replies: Wire): void;
}

/** Writes the body of a message. */
export type Body = (writer: Writer) => void;
/** Handles a message. Returns its answer, or `null` for none. */
export type MessageHandler = (
  reader: Reader,
  from: string,
) => Body | null | Promise<Body | null>;

/** Maximum number of questions without an answer. */
const MAX_PENDING = 262_144;
/** Length from which messages leave at once, in bytes. */
const FULL = 65_536;
/** Interval at which timeouts are checked, in ms. */
const SWEEP = 100;
/** Time for which a late answer shows how far its node is behind, in ms. */
const LAG_MEMORY = 2_000;
/** Length of all that surrounds a body, in bytes. */
const OVERHEAD = 2_048;

interface Question {
  readonly to: string;
  readonly askedAt: number;
  readonly until: number;
  /** `true` if it waits for longer while its node answers others late. */
  readonly isPatient: boolean;
  readonly resolve: (answer: Reader | null) => void;
}

interface Outgoing {
  readonly writer: Writer;
  readonly questions: number[];
}

/** Sends messages to other nodes, and handles theirs. */
export class Exchange {
  /** Maximum length of a body, in bytes. */
  readonly maxBody: number;
  readonly clock: Clock;
  readonly packer: Packer;
  /** Number of messages that could not be read. */
  malformed = 0;
  readonly #scope: Scope<ExchangeEvents>;
  readonly #internals: ScopeInternals;
  readonly #handlers = new Map<number, MessageHandler>();
  readonly #outgoing = new Map<string, Outgoing>();
  readonly #pending = new Map<number, Question>();
  /** The longest recent time that each node has taken for a patient question, and when it has answered that, in ms. */
  readonly #lags = new Map<string, { lag: number; at: number }>();
  #lastId: number;
  #swept = 0;
  #cancelSweep: (() => void) | null = null;
  #isClosed = false;

  constructor(scope: Scope<ExchangeEvents>) {
    this.#scope = scope;
    this.#internals = internalsOf(scope);
    this.clock = scope.clock;
    this.packer = new Packer(scope.codec);
    this.maxBody = this.packer.capacityOf(scope.maxMessage) - OVERHEAD;
    // Late answers to an earlier run of this node name other numbers.
    this.#lastId = Math.floor(scope.random() * 2 ** 47);
    const check = copyCheckOf(scope);
    scope.on("m", (messages, { from }) => {
      const verdict = check?.admits(from) ?? true;
      if (verdict === true) this.#receive(messages, from);
      else if (verdict) {
        verdict.then((isAdmitted) => {
          if (isAdmitted && !this.#isClosed) this.#receive(messages, from);
        });
      }
    });
    scope.onSystem("leave", ({ member }) => this.#lose(member.id));
  }

  /** Handles all messages of a kind, from 1 to 255. Guests reach only those in {@linkcode FROM_GUESTS}. */
  on(kind: number, handler: MessageHandler): void {
    this.#handlers.set(kind, handler);
  }

  /** Sends a message without an answer. */
  tell(to: string, kind: number, body: Body): void {
    if (this.#maySend(to, kind)) this.#add(to, kind, 0, body);
  }

  /** Sends a message to all nodes that have this behaviour. */
  tellAll(kind: number, body: Body): void {
    const writer = new Writer(512);
    writeMessage(writer, kind, 0, body);
    this.#scope.emit("m", this.packer.pack(writer.view())).catch(() => {});
  }

  /**
   * Asks a node. Resolves to `null` if there is no answer in time, or if the node leaves.
   *
   * @param isPatient Adds the time by which the node is behind. To ask an overloaded node again would only add to its load.
   */
  ask(
    to: string,
    kind: number,
    body: Body,
    timeout: number,
    isPatient = false,
  ): Promise<Reader | null> {
    const isSent = !this.#isClosed && this.#maySend(to, kind) &&
      this.#pending.size < MAX_PENDING;
    if (!isSent) return Promise.resolve(null);
    const id = this.#lastId = (this.#lastId + 1) % 2 ** 48 || 1;
    const { promise, resolve } = Promise.withResolvers<Reader | null>();
    const askedAt = this.#scope.clock.now();
    const until = askedAt + timeout;
    this.#pending.set(id, { to, askedAt, until, isPatient, resolve });
    this.#add(to, kind, id, body);
    if (!this.#cancelSweep) this.#sweepLater();
    return promise;
  }

  /** Ends all questions. */
  close(): void {
    this.#isClosed = true;
    this.#cancelSweep?.();
    for (const id of this.#pending.keys()) this.#settle(id, null);
  }

  #maySend(to: string, kind: number): boolean {
    return this.#scope.members.has(to) &&
      (TO_GUESTS.has(kind) || !this.#internals.isGuest(to));
  }

  #add(to: string, kind: number, id: number, body: Body): void {
    let outgoing = this.#outgoing.get(to);
    if (!outgoing) {
      outgoing = { writer: new Writer(512), questions: [] };
      this.#outgoing.set(to, outgoing);
      queueMicrotask(() => this.#flush(to));
    }
    const { writer, questions } = outgoing;
    const before = writer.at;
    writeMessage(writer, kind, id, body);
    const end = writer.at;
    const ids = id !== 0 && kind !== ANSWER ? [id] : [];
    // One that is too long for the rest of the event travels alone.
    if (before > 0 && end > this.maxBody) {
      const own = new Writer(end - before);
      own.append(writer.bytes.subarray(before, end));
      writer.at = before;
      this.#flush(to);
      this.#outgoing.set(to, { writer: own, questions: ids });
    } else questions.push(...ids);
    if (end >= FULL) this.#flush(to);
  }

  #flush(to: string): void {
    const outgoing = this.#outgoing.get(to);
    if (!outgoing) return;
    this.#outgoing.delete(to);
    const { writer, questions } = outgoing;
    const fail = (): void => {
      for (const id of questions) this.#settle(id, null);
    };
    try {
      const messages = this.packer.pack(writer.view());
      this.#scope.send(to, "m", messages).then(({ nodes }) => {
        if (nodes === 0) fail();
      }, fail);
    } catch {
      fail();
    }
  }

  #receive(messages: unknown, from: string): void {
    try {
      const reader = new Reader(unpack(messages));
      const isGuest = this.#internals.isGuest(from);
      while (!reader.done) {
        const { kind, id, body } = readMessage(reader);
        if (kind === ANSWER) {
          if (this.#pending.get(id)?.to === from) this.#settle(id, body);
        } else if (!isGuest || FROM_GUESTS.has(kind)) {
          this.#handle(kind, id, body, from);
        }
      }
    } catch (error) {
      this.failed(error);
    }
  }

  #handle(kind: number, id: number, body: Reader, from: string): void {
    const answer = (result: Body | null): void => {
      if (result !== null && id !== 0) this.#add(from, ANSWER, id, result);
    };
    try {
      const result = this.#handlers.get(kind)?.(body, from) ?? null;
      if (!isPromise(result)) answer(result);
      else result.then(answer).catch((error) => this.failed(error));
    } catch (error) {
      this.failed(error);
    }
  }

  /** Counts a malformed message or call of another node, or reports another error. */
  failed(error: unknown, what = "a message"): void {
    if (error instanceof SyntaxError) this.malformed++;
    else if (!this.#scope.signal.aborted) {
      this.#scope.fault(error, `${what} could not be handled`);
    }
  }

  #settle(id: number, answer: Reader | null): void {
    const question = this.#pending.get(id);
    this.#pending.delete(id);
    if (answer && question?.isPatient) this.#noteLag(question);
    question?.resolve(answer);
  }

  #noteLag({ to, askedAt }: Question): void {
    const at = this.#swept;
    const lag = at - askedAt;
    if (lag > this.#lagOf(to, at)) this.#lags.set(to, { lag, at });
  }

  #lagOf(node: string, now: number): number {
    const known = this.#lags.get(node);
    return known && now - known.at <= LAG_MEMORY ? known.lag : 0;
  }

  #lose(node: string): void {
    this.#lags.delete(node);
    for (const [id, { to }] of this.#pending) {
      if (to === node) this.#settle(id, null);
    }
  }

  #sweepLater(): void {
    const { clock } = this.#scope;
    this.#swept = clock.now();
    this.#cancelSweep = clock.after(SWEEP, () => {
      this.#cancelSweep = null;
      const now = clock.now();
      if (!wasPaused(now - this.#swept, SWEEP)) {
        for (const [id, { to, until, isPatient }] of this.#pending) {
          const lag = isPatient ? this.#lagOf(to, now) : 0;
          if (until + lag <= now) this.#settle(id, null);
        }
      }
      if (this.#pending.size > 0) this.#sweepLater();
    });
  }
}
