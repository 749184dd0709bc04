/**
 * The receipts of a node: each commit stores its number in the row of its **lane**.
 *
 * While any snapshot is open, the database keeps all versions of a row, and each update passes them. So a lane moves
 * to a new row after some commits. The first commit there checks the previous row, and deletes the one before that.
 * The previous row stays, as the node presents it if the answer to that commit is lost.
 */

/** Number of commits after which a lane moves. Their versions fill about one page. */
const COMMITS_PER_ROW = 100;

/** The row of a lane, and the number of its last acknowledged commit, or 0. */
interface Row {
  readonly lane: string;
  readonly last: number;
}

/** A receipt to store. The database refuses the statement if this row or the previous one is behind its `last`. */
export interface Receipt extends Row {
  readonly n: number;
  readonly previous?: Row;
  /** A row to delete. */
  readonly obsolete?: string | undefined;
}

/** The commits that share a row. */
export class Lane {
  readonly #name: string;
  #row: Row;
  #moved: Pick<Receipt, "previous" | "obsolete"> = {};
  #commits = 0;
  #sending = 0;

  constructor(name: string) {
    this.#name = name;
    this.#row = { lane: name, last: 0 };
  }

  /** The row that proves all acknowledged commits. */
  get proof(): Row {
    return this.#row.last === 0 && this.#moved.previous || this.#row;
  }

  /** Returns the receipt for a statement, which must be followed by `end`. `n` rises with each one. */
  begin(n: number): Receipt {
    // A statement that is under way could commit in the old row after the first one in the new row.
    if (this.#commits >= COMMITS_PER_ROW && this.#sending === 0) {
      this.#moved = {
        previous: this.#row,
        obsolete: this.#moved.previous?.lane,
      };
      this.#row = { lane: `${n}:${this.#name}`, last: 0 };
      this.#commits = 0;
    }
    this.#sending++;
    const { lane, last } = this.#row;
    return last > 0 ? { lane, n, last } : { lane, n, last, ...this.#moved };
  }

  /** Notes that a commit was acknowledged. */
  keep({ lane, n }: Receipt): void {
    this.#row = { lane, last: Math.max(n, this.#row.last) };
    this.#commits++;
  }

  /** Notes that a statement was answered, or given up. */
  end(): void {
    this.#sending--;
  }
}
