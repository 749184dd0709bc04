/**
 * A key that is too large for memory cannot get further replicas. Its owner tells the other hosts, so that they log
 * it, too, and do not wait for a replica before they are ready: their workers may be what makes the key smaller.
 */
import type { Scope } from "../../behaviours/scope.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import { readName, STAYS, writeName } from "../wire/object_messages.ts";

/** Interval at which the owner repeats a refusal, and the time for which that counts, in ms. */
const REPEAT = 1_000;
const LASTS = 5_000;
/** Maximum length of a reason from another host, in characters. */
const MAX_REASON = 500;

/** The last refusal of a move, by this host or another one. */
export class RefusedMoves {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #exchange: Exchange;
  #reason = "";
  #at = -Infinity;

  constructor(scope: Scope<ExchangeEvents>, exchange: Exchange) {
    this.#scope = scope;
    this.#exchange = exchange;
    exchange.on(STAYS, (reader) => {
      this.#note(readName(reader).slice(0, MAX_REASON));
      return null;
    });
  }

  /** A line for the log, while a move is refused; otherwise `null`. */
  get reason(): string | null {
    return this.#scope.clock.now() - this.#at < LASTS ? this.#reason : null;
  }

  /** Refuses a move. `why` names the key. */
  refuse(why: string): void {
    const { clock, id } = this.#scope;
    if (clock.now() - this.#at < REPEAT) return;
    const reason =
      `stays on the disk of "${id}" alone, and stops with that server: ${why}. It gets its replicas once it is smaller; or move to PostgreSQL with \`devts backup\` and \`devts restore\``;
    this.#note(reason);
    this.#exchange.tellAll(STAYS, (to) => writeName(to, reason));
  }

  #note(reason: string): void {
    if (this.reason === null) this.#scope.logger.warn(reason);
    this.#reason = reason;
    this.#at = this.#scope.clock.now();
  }
}
