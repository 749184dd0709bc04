/** The kind of an operation. */
export type OperationKind = "write" | "delete" | "read";

/**
 * The result of an operation. `unknown`: it may have taken effect although it failed, or its
 * node ended before it returned.
 */
export type OperationOutcome = "ok" | "fail" | "unknown";

/** One operation of a client. */
export interface Operation {
  /** A write, a delete or a read. */
  readonly kind: OperationKind;
  /** The id of the node that executed it. */
  readonly node: string;
  /** One run of that node. A client that stays with it expects monotonic reads. */
  readonly session: string;
  /** The key that is written, deleted or read. */
  readonly key: string;
  /** The written or read value; `undefined` if there is none. Each value is written once. */
  readonly value: string | undefined;
  /** Time of the call, in virtual ms. */
  readonly invoked: number;
  /** Time at which it returned, in virtual ms; `null` if it never did. */
  readonly returned: number | null;
  /** The result. */
  readonly outcome: OperationOutcome;
  /** Position of the write in the order of the store, if the store reports it. */
  readonly version: string | undefined;
  /** The error of a failed operation. */
  readonly error?: unknown;
  /** `true` for the reads of every key on every node at the end. */
  readonly isFinal: boolean;
}

/** The operations of all clients, in the order of their calls. */
export type History = readonly Operation[];

/** An operation that may not have returned yet. */
export interface Running {
  operation: Operation;
}

/** Records a history. */
export class Recorder {
  readonly #now: () => number;
  readonly #all: Running[] = [];

  constructor(now: () => number) {
    this.#now = now;
  }

  /** The operations so far. */
  get history(): History {
    return this.#all.map(({ operation }) => operation);
  }

  /** Records the call of an operation. Its result is `unknown` until `end`. */
  begin(
    operation: Pick<
      Operation,
      "kind" | "node" | "session" | "key" | "value" | "isFinal"
    >,
  ): Running {
    const running: Running = {
      operation: {
        ...operation,
        invoked: this.#now(),
        returned: null,
        outcome: "unknown",
        version: undefined,
      },
    };
    this.#all.push(running);
    return running;
  }

  /** Records that an operation has returned. */
  end(
    running: Running,
    change: Partial<Pick<Operation, "value" | "outcome" | "version" | "error">>,
  ): void {
    const { operation } = running;
    running.operation = { ...operation, ...change, returned: this.#now() };
  }

  /** Records the position of a write in the order of the store. */
  version(running: Running, version: string | undefined): void {
    running.operation = { ...running.operation, version };
  }
}
