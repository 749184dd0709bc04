/** Admits calls, and lets the [lines](call_line.ts) of each owner take turns for its slots. */
import { Admission } from "../admission/admission.ts";
import { gateOf } from "../admission/gate.ts";
import { PacedBacklog } from "../admission/paced_backlog.ts";
import { ObjectError } from "../api/errors.ts";
import { lengthOf } from "../wire/encoded_values.ts";
import type { CallLine } from "./call_line.ts";
import type { CallsContext } from "./calls_context.ts";
import type { OpenCall } from "./open_call.ts";

type Line = CallLine<OpenCall>;

/** Maximum number of open calls that pass no gate. The features that make them bound their number. */
const MAX_CALLS = 100_000;

/** The calls of this node, as their pacer uses them. */
export interface PacedCalls {
  /** Returns the node that owns a partition, or "". */
  ownerOf(partition: number): string;
  /** `isLater` is false if the running code has just made the call. */
  send(call: OpenCall, now: number, partition: number, isLater: boolean): void;
  reject(call: OpenCall, error: unknown): void;
  timeOut(call: OpenCall): void;
  /** Returns the time of this task, in ms. */
  time(): number;
}

/** Decides whether a call is accepted, and when it is sent. */
export class CallPacer {
  /** The backlog of the objects of this node. */
  readonly own: PacedBacklog;
  readonly #calls: PacedCalls;
  readonly #context: CallsContext;
  readonly #admission: Admission;
  /** By the ids of the owners. That of "" has the calls of keys without an owner. */
  readonly #backlogs = new Map<string, PacedBacklog>();
  /** Number of open calls without a line. */
  #unpaced = 0;

  constructor(calls: PacedCalls, context: CallsContext) {
    const { scope, counters } = this.#context = context;
    this.#calls = calls;
    this.#admission = new Admission(gateOf(scope), scope.clock, {
      errorOf: (why) =>
        new ObjectError("full", `Cannot call "${scope.name}": ${why}`),
      count: () => counters.refusedCalls++,
    });
    this.own = this.backlogOf(scope.id);
  }

  backlogOf(node: string): PacedBacklog {
    let backlog = this.#backlogs.get(node);
    if (!backlog) {
      const { window } = this.#context.callLimits;
      this.#backlogs.set(
        node,
        backlog = new PacedBacklog(this.#admission, window),
      );
    }
    return backlog;
  }

  forgetUnusedBacklogs(): void {
    for (const [node, backlog] of this.#backlogs) {
      if (backlog.isEmpty && backlog !== this.own) this.#backlogs.delete(node);
    }
  }

  /** Returns true if a call of an object of this node may begin at once. */
  hasOwnRoom(isPaced: boolean, bytes: number): boolean {
    if (!isPaced) return this.#unpaced < MAX_CALLS;
    return this.own.isOpen && this.#admission.gate.hasRoom(bytes, false);
  }

  /** @throws {ObjectError} If the node does not accept a new call. */
  admit(
    bytes: number,
    timeout: number,
    line: Line | null,
    backlog: PacedBacklog | null,
  ): void {
    let why: string | null = null;
    if (line && backlog) {
      // The lines take turns, so a hot key delays others little.
      const turns = (line.size + 1) * (backlog.turns + 1) + backlog.window;
      why = backlog.refusal(1, bytes, timeout, Math.min(turns, backlog.size));
    } else if (this.#unpaced >= MAX_CALLS) {
      why = `${MAX_CALLS} calls of this node wait for an answer`;
    }
    if (why !== null) throw this.#admission.refuse(why);
  }

  add(call: OpenCall): void {
    if (!call.line) return void this.#unpaced++;
    call.line.add(call);
    call.backlog?.add(1);
    this.#admission.gate.hold(lengthOf(call.args));
  }

  remove(call: OpenCall, isAnswered: boolean): void {
    if (!call.line) return void this.#unpaced--;
    call.line.remove(call);
    this.leaveBacklog(call, isAnswered);
    this.#admission.gate.free(lengthOf(call.args));
    this.sendSoon(call.line);
  }

  /**
   * Sends the next calls of a line, as far as their owner has slots.
   *
   * @param made The call that the running code has just made.
   * @param turn The backlog in which the turn of the line has come.
   */
  send(
    line: Line,
    made: OpenCall | null,
    now: number,
    partition?: number,
    turn?: PacedBacklog,
  ): void {
    // A method of this node may make a call while it is being called.
    if (line.isSending) return;
    line.isSending = true;
    const calls = this.#calls;
    for (let call = line.ready; call; call = line.ready) {
      partition ??= this.#context.table.partitionOf(call.key);
      const node = calls.ownerOf(partition);
      // The next table resumes its calls.
      if (node === "") break;
      if (call.until <= now && call !== made) {
        calls.timeOut(call);
        continue;
      }
      const backlog = this.backlogOf(node);
      const whyShed = !call.isContinuation && call.doubts === 0 &&
        backlog.shedding(now - call.begun, call.until - call.begun);
      if (whyShed) {
        calls.reject(call, this.#admission.refuse(whyShed));
        continue;
      }
      if (backlog !== turn && !backlog.isOpen) {
        return this.#awaitTurn(line, partition, backlog, call.isContinuation);
      }
      turn = undefined;
      line.take();
      this.freeSlot(call);
      (call.slot = backlog).takeSlot();
      try {
        calls.send(call, now, partition, call !== made);
      } catch (error) {
        calls.reject(call, error);
      }
    }
    line.isSending = false;
  }

  /** Does the same after all replies of a message, or all calls that a change concerns, are handled. */
  sendSoon(line: Line): void {
    if (line.isSending || !line.ready) return;
    line.isSending = true;
    queueMicrotask(() => {
      line.isSending = false;
      this.send(line, null, this.#context.scope.clock.now());
    });
  }

  freeSlot(call: OpenCall): void {
    call.slot?.freeSlot();
    call.slot = null;
  }

  /** Notes that a call takes no more capacity: it has ended, or its method awaits. */
  leaveBacklog(call: OpenCall, isDone: boolean): void {
    if (isDone) call.slot?.answered(call.sentAt);
    this.freeSlot(call);
    call.backlog?.remove(1, isDone);
    call.backlog = null;
  }

  #awaitTurn(
    line: Line,
    partition: number,
    backlog: PacedBacklog,
    isUrgent: boolean,
  ): void {
    backlog.wait(() => {
      line.isSending = false;
      this.send(line, null, this.#calls.time(), partition, backlog);
    }, isUrgent);
  }
}
