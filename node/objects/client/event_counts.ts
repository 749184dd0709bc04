/**
 * A watcher notices a lost event by the count in the next one, but nothing follows the last event. So the owner repeats
 * its count until the watcher's node has confirmed it. After that, neither has any work.
 *
 * If a node leaves, the owner forgets its watchers, and that node may not notice. So a node that joins gets a count of a
 * new session, from which it learns that it was away.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { sharedTimers } from "../../common/shared_timers.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import { type SentEvents, writeSent } from "../wire/watch_messages.ts";

/** Interval at which counts are compared, in ms. */
export const CHECK = 2_000;
/** Time in which a node must confirm a count, in ms. */
const TIMEOUT = 5_000;

/** The count of sent events for a node that is not a member. */
export const NOTHING: SentEvents = { session: 0, count: 0 };

/** Counts the events of one feature that this node has sent to each member. */
export class EventCounts {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #exchange: Exchange;
  readonly #kind: number;
  readonly #sent = new Map<string, SentEvents>();
  /** The members that may not know their count. */
  readonly #unconfirmed = new Set<string>();
  #lastSession: number;
  #isReporting = false;

  /** `kind` is that of the message with a count. Sessions get the numbers after `lastSession`. */
  constructor(
    scope: Scope<ExchangeEvents>,
    exchange: Exchange,
    kind: number,
    lastSession: number,
  ) {
    this.#scope = scope;
    this.#exchange = exchange;
    this.#kind = kind;
    this.#lastSession = lastSession;
    let hasForgotten = false;
    scope.onSystem("leave", ({ member: { id } }) => {
      if (this.#sent.delete(id)) hasForgotten = true;
      this.#unconfirmed.delete(id);
    });
    scope.onSystem("join", ({ id }) => {
      if (!hasForgotten) return;
      this.#changed(id);
      if (this.#mayConfirm(id)) this.#report(id);
    });
    // The announcement of the feature may arrive after its first events were sent.
    internalsOf(scope).node.followHandlers((id) => {
      if (this.#sent.has(id)) this.#changed(id);
    }, scope.signal);
  }

  /** Returns the events to a node. The first ones since it became a member begin another session. */
  to(node: string): SentEvents {
    const known = this.#sent.get(node);
    if (known) return known;
    const { id, members } = this.#scope;
    if (node !== id && !members.has(node)) return NOTHING;
    const sent = { session: ++this.#lastSession, count: 0 };
    this.#sent.set(node, sent);
    return sent;
  }

  /** Counts an event to another node. Returns the new count. */
  add(node: string): SentEvents {
    const { session, count } = this.to(node);
    const sent = { session, count: count + 1 };
    this.#sent.set(node, sent);
    this.#changed(node);
    return sent;
  }

  #changed(node: string): void {
    this.#unconfirmed.add(node);
    if (!this.#isReporting) this.#keepReporting();
  }

  async #keepReporting(): Promise<void> {
    const { clock, signal } = this.#scope;
    this.#isReporting = true;
    while (this.#unconfirmed.size > 0) {
      await pause(sharedTimers(clock), CHECK, signal);
      if (signal.aborted) return;
      for (const node of this.#unconfirmed) {
        if (this.#mayConfirm(node)) this.#report(node);
        else this.#unconfirmed.delete(node);
      }
    }
    this.#isReporting = false;
  }

  /** Returns false for a node without the feature. One that drains looks the same, so it asks for its count itself. */
  #mayConfirm(id: string): boolean {
    const scope = this.#scope;
    // Only nodes that can watch handle replies.
    return internalsOf(scope).node.mayHandle(id, `${scope.name}/r`);
  }

  async #report(node: string): Promise<void> {
    const sent = this.to(node);
    const answer = await this.#exchange
      .ask(node, this.#kind, (to) => writeSent(to, sent), TIMEOUT);
    if (answer && this.to(node) === sent) this.#unconfirmed.delete(node);
  }
}
