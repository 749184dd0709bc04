import type { Connection } from "@devts/transport";
import type { Introduced, IntroduceOptions, Protocol } from "@devts/protocol";
import type { Clock } from "@devts/routing";
import { settledWithin } from "../drainer.ts";
import { isMalformed, isTlsMismatch, isTooLong, reasonOf } from "../errors.ts";
import type { LimitHits, NodeLimits } from "../limits.ts";
import type { LoopMonitor } from "../common/loop_monitor.ts";
import { expiryOf } from "./own_grant.ts";
import { plaintextReason, type SecurityPolicy } from "./security.ts";

/** Time that `close` waits for computations of ended handshakes, in ms. */
const SETTLE_TIMEOUT = 250;
/** Delay of a timer that is no longer normal, in ms. */
const MIN_DELAY = 100;

/** Options of {@linkcode Handshakes}. */
export interface HandshakesOptions {
  readonly protocol: Protocol;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly limits: Required<NodeLimits>;
  readonly limitHits: LimitHits;
  readonly policy: SecurityPolicy;
  readonly loop: LoopMonitor;
  /** An incoming connection violated the protocol. */
  fault(connection: Connection): void;
}

/** A handshake took too long. */
export class TimeoutError extends Error {}

/** The acceptor ended the connection without an answer. */
export class UnansweredError extends Error {}

/** Creates the error for an answer that no node sends, but a web server may. */
function noNodeError(cause: unknown): Error {
  return new Error(
    `no node answers there, but something else; is it a cluster port? (${
      reasonOf(cause)
    })`,
    { cause },
  );
}

/** Returns true if the other end of a TLS connection rejected the certificate of this node. */
function isDistrusted(error: unknown): boolean {
  return /alert:? (?:unknown ?ca|bad ?certificate)/i.test(reasonOf(error));
}

function distrustedError(cause: unknown): Error {
  return new Error(
    "the other node has another secret than this one, or belongs to another cluster, " +
      "or does not trust the key of this one",
    { cause },
  );
}

/**
 * Calls back unless it is restarted in time. If the timer fires late, because this process is
 * busy, messages may wait to be read: they get as much time again, once.
 */
class PatientTimeout {
  readonly #clock: Clock;
  readonly #time: number;
  readonly #callBack: () => void;
  #cancel: () => void = () => {};

  constructor(clock: Clock, time: number, callBack: () => void) {
    this.#clock = clock;
    this.#time = time;
    this.#callBack = callBack;
    this.restart();
  }

  restart(): void {
    this.cancel();
    const dueAt = this.#clock.now() + this.#time;
    this.#cancel = this.#clock.after(this.#time, () => {
      const delay = Math.min(this.#clock.now() - dueAt, this.#time);
      if (delay < MIN_DELAY) return this.#callBack();
      this.#cancel = this.#clock.after(delay, this.#callBack);
    });
  }

  cancel(): void {
    this.#cancel();
  }
}

/**
 * Runs handshakes with a time limit. It also holds if the other end, or a plugin around the
 * connection, never answers. It begins again with each message, so that nodes under load
 * finish the handshakes that they have begun.
 */
export class Handshakes {
  readonly #options: HandshakesOptions;
  /** Ends each running handshake. */
  readonly #ends = new Set<(reason: string) => void>();
  /** Running calls of the protocol. They may outlast the time limit. */
  readonly #introductions = new Set<Promise<Introduced>>();

  constructor(options: HandshakesOptions) {
    this.#options = options;
  }

  /**
   * Runs a handshake. Rejects if it fails. The caller closes the connection.
   *
   * @param patience Time that the other end has for each message, in ms.
   */
  async introduce(
    connection: Connection,
    options: IntroduceOptions,
    patience: number = this.#options.limits.handshakeTime,
  ): Promise<Introduced> {
    const { clock, protocol, limits, loop, policy } = this.#options;
    const ended = Promise.withResolvers<never>();
    let isOver = false;
    const start = clock.now();
    let heardAt = start;
    let hasAnswer = false;
    let isWaiting = false;
    /** `true` while this node waits for a message, and if the connection ended without it. */
    let lacksMessage = false;
    const fail = (error: Error): void => {
      isOver = true;
      connection.close(error).catch(() => {});
      ended.reject(error);
    };
    const end = (reason: string): void => fail(new Error(reason));
    const timeout = new PatientTimeout(clock, patience, () => {
      fail(
        new TimeoutError(`the handshake took longer than ${patience / 1000} s`),
      );
    });
    this.#ends.add(end);
    // A handshake that has ended must not reserve a link.
    const admit: IntroduceOptions["admit"] = (peer, proven) =>
      isOver
        ? { code: "busy", detail: "the handshake is over" }
        : options.admit(peer, proven);
    const { refuseStranger } = policy;
    const introduced = protocol.introduce({
      send: (message) => connection.send(message),
      receive: async ({ limit = Infinity } = {}) => {
        isWaiting = true;
        lacksMessage = true;
        const message = await connection.receive({
          limit: Math.min(limit, limits.handshakeSize),
        });
        lacksMessage = message === null;
        hasAnswer ||= message !== null;
        heardAt = clock.now();
        timeout.restart();
        return message;
      },
    }, {
      ...options,
      admit: refuseStranger
        ? async (peer, proven) =>
          await refuseStranger(connection) ?? admit(peer, proven)
        : admit,
    });
    this.#introductions.add(introduced);
    try {
      return await Promise.race([introduced, ended.promise]);
    } catch (error) {
      // The time limit of TLS may end the connection a moment earlier.
      const isLate = clock.now() - heardAt >= 0.9 * patience;
      if (isLate) this.#options.limitHits.handshakeTime++;
      const isLong = isTooLong(error);
      if (isLong) this.#options.limitHits.handshakeSize++;
      // A port scan or health check that sends nothing is no violation.
      const isFault = hasAnswer || isLate || isLong || isMalformed(error);
      if (isDistrusted(error)) throw distrustedError(error);
      const isCut = isLate || lacksMessage && !isLong && !isMalformed(error);
      if (options.role === "dialer") {
        if (isLong && !hasAnswer) throw noNodeError(error);
        const blocked = isCut ? loop.explain(start) : null;
        const isUnanswered = isWaiting && !isFault && !isOver;
        if (isUnanswered) throw this.#unanswered(error, blocked);
        throw blocked === null ? error : new Error(blocked, { cause: error });
      }
      // The connection may have waited while the event loop was blocked.
      const blocked = isCut ? loop.explain() : null;
      if (blocked !== null) throw new Error(blocked, { cause: error });
      if (isFault) this.#options.fault(connection);
      throw this.#withRemedy(error);
    } finally {
      timeout.cancel();
      this.#ends.delete(end);
      introduced.catch(() => {}).then(() =>
        this.#introductions.delete(introduced)
      );
    }
  }

  /** Says what to do if only one end of an incoming connection has a secret. */
  #withRemedy(error: unknown): unknown {
    const { security } = this.#options.policy;
    if (isTlsMismatch(error)) {
      return new Error(plaintextReason(security));
    }
    if (security === null || !/does not encrypt/.test(reasonOf(error))) {
      return error;
    }
    const remedy = "it does not encrypt, and this node does; if it belongs " +
      "to this cluster, create it with the same `secret` or an `identity`";
    return new Error(remedy);
  }

  /** Lists possible reasons, since a node does not answer peers that it cannot authenticate. */
  #unanswered(cause: unknown, blocked: string | null): Error {
    const { policy: { security }, wallClock } = this.#options;
    const why = blocked ?? expiryOf(security?.grant, wallClock()) ??
      (security === null
        ? "its cluster may have a `secret`, which this node was not given, or it is busy"
        : "it may have another secret than this node, or none, or it is busy");
    return new UnansweredError(
      `it closed the connection without an answer: ${why}`,
      { cause },
    );
  }

  /** Ends all handshakes. Waits until their computations have finished, for 250 ms at most. */
  async close(reason: string): Promise<void> {
    const introductions = [...this.#introductions];
    for (const end of [...this.#ends]) end(reason);
    if (introductions.length === 0) return;
    const settled = Promise.allSettled(introductions);
    await settledWithin(this.#options.clock, settled, SETTLE_TIMEOUT);
  }
}
