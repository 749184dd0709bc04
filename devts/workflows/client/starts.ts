/** The starts that transactions have left in the outbox. `../README.md` explains why each takes effect once. */
import type { Scope } from "@devts/node";
import {
  type DatabaseConnection,
  MAX_TRACE,
  type NewOutboxRow,
  nextTurn,
  type OutboxRow,
} from "@devts/node/internal";
import { checkText } from "../../work/attempts/checks.ts";
import type { Payloads } from "../../work/attempts/payloads.ts";
import { parseExactly } from "../../work/outbox/exact_json.ts";
import { mayRepeat } from "../../work/outbox/pump.ts";
import { checkVersion, VERSION } from "../rows.ts";
import type { Start, StartRows } from "../run/context.ts";

/** A question for one row. */
interface Read extends Omit<PromiseWithResolvers<Start | null>, "promise"> {
  readonly n: number;
}

/** Returns the row for a start. */
export function outboxRowOf({ id, input, origin }: Start): NewOutboxRow {
  const { nonce, trace } = origin;
  return { id, bytes: input, options: { version: VERSION, nonce, trace } };
}

/** Reads and deletes the rows of one workflow. */
export class Starts implements StartRows {
  readonly #scope: Scope;
  readonly #connection: DatabaseConnection;
  readonly #payloads: Payloads;
  /** The questions that share the next statements. Their runs bound their number. */
  #reads: Read[] = [];
  #isReading = false;

  constructor(
    scope: Scope,
    connection: DatabaseConnection,
    payloads: Payloads,
  ) {
    this.#scope = scope;
    this.#connection = connection;
    this.#payloads = payloads;
  }

  /**
   * Returns the start in a row. One with JSON is from the SQL function `add_job`.
   *
   * @throws {Error} If the row is malformed.
   */
  of({ n, id, data, options }: OutboxRow): Start {
    const { version = VERSION, nonce, trace, ...others } = options;
    checkVersion("the start", version);
    checkText("its id", id, 1);
    const [other] = Object.keys(others);
    if (other) throw new TypeError(`a workflow has no option ${other}`);
    const input = "bytes" in data
      ? data.bytes
      : this.#payloads.encode(parseExactly(data.json), "its input");
    if (input.length > this.#payloads.max) {
      throw new RangeError("its input is too long");
    }
    // SQL can pass any bytes, so this throws if they cannot be decoded.
    if ("bytes" in data) this.#payloads.decode(input);
    const { cluster, name } = this.#scope;
    const origin = {
      nonce: typeof nonce === "string" ? nonce : `${cluster} ${name} ${n}`,
      trace: typeof trace === "string" ? trace.slice(0, MAX_TRACE) : undefined,
      outbox: n,
    };
    return { id, input, origin };
  }

  read(n: number, signal: AbortSignal): Promise<Start | null> {
    return this.#retried(signal, () => {
      const { promise, ...read } = Promise.withResolvers<Start | null>();
      this.#reads.push({ n, ...read });
      if (!this.#isReading) this.#readAll();
      return promise;
    });
  }

  async delete(n: number, signal: AbortSignal): Promise<void> {
    const { outbox } = this.#connection.backend;
    const { name, clock } = this.#scope;
    const step = { taken: [n], refused: [], after: 0, through: 0, limit: 0 };
    await this.#retried(
      signal,
      () => outbox.take(name, { ...step, askedAt: clock.now() }),
    );
  }

  async #readAll(): Promise<void> {
    const { outbox } = this.#connection.backend;
    this.#isReading = true;
    await nextTurn(this.#scope.clock);
    while (this.#reads.length > 0) {
      const reads = this.#reads.sort((a, b) => a.n - b.n);
      this.#reads = [];
      try {
        const rows = await outbox.read(this.#scope.name, {
          after: (reads[0]?.n ?? 0) - 1,
          through: reads.at(-1)?.n ?? 0,
        });
        const byNumber = new Map(rows.map((row) => [row.n, row]));
        const end = rows.at(-1)?.n ?? Infinity;
        for (const read of reads) {
          const row = byNumber.get(read.n);
          if (read.n > end) this.#reads.push(read);
          else read.resolve(row ? this.of(row) : null);
        }
      } catch (error) {
        for (const { reject } of reads) reject(error);
      }
    }
    this.#isReading = false;
  }

  async #retried<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!await mayRepeat(error, this.#scope.clock, signal)) throw error;
      }
    }
  }
}
