/** What the relay needs of the database. */

/** Bytes for another inbox, or from one. */
export interface Packet {
  readonly peer: string;
  readonly bytes: Uint8Array;
}

/** A packet in the own inbox. Its sender has numbered it. */
export interface StoredPacket extends Packet {
  readonly n: number;
}

/** One statement: it sends packets, and returns those that have arrived. It is idempotent. */
export interface Exchange {
  /** Numbers its packets. Rises with each exchange. */
  readonly n: number;
  readonly send: readonly Packet[];
  /** The packets that have arrived, and are deleted. */
  readonly taken: readonly (readonly [peer: string, n: number])[];
  /** Renews the own inbox, and checks those of `peers`. */
  readonly renewal?: {
    /** The process of the database that listens for this inbox. Senders then notify it. */
    readonly listener: number | null;
    readonly peers: readonly string[];
    /** `true` sends a probe to the own listener. */
    readonly probe: boolean;
  } | undefined;
}

/** The result of an {@linkcode Exchange}. */
export interface Delivery {
  /** In the order of each sender. */
  readonly packets: readonly StoredPacket[];
  readonly hasMore: boolean;
  /** Those of `peers` that have closed or expired. */
  readonly gone: readonly string[];
  /** Those of `gone` whose listening connection has closed. The others are only silent. */
  readonly exited: readonly string[];
  /** `true` if the renewal has found the own inbox missing or overdue. */
  readonly wasOverdue: boolean;
}

/** Receives the notifications of an inbox. */
export interface InboxListener {
  /** A packet is in the table. A short one comes with the notification. */
  arrived(packet: StoredPacket | null): void;
  /** A probe has arrived. */
  probed(): void;
  /** The connection has ended. */
  ended(): void;
}

/** One inbox in the database. */
export interface RelayStore {
  /** The name of the inbox: 16 random hexadecimal digits. */
  readonly name: string;
  /** Begins to use the database, until `close`. */
  open(): void;
  /** Resolves to `null` if the statement fails. It may still have taken effect. */
  exchange(exchange: Exchange): Promise<Delivery | null>;
  /** Why statements fail, if they do. */
  readonly failure: string | null;
  /** Deletes what stopped processes have left, and shrinks the table. Never rejects. */
  sweep(): Promise<void>;
  /**
   * Opens a connection for notifications, until the signal aborts. Resolves to the id of its process in the database.
   * Missing if the driver cannot.
   */
  readonly listen?:
    | ((listener: InboxListener, signal: AbortSignal) => Promise<number>)
    | undefined;
  /** Deletes the inbox. Never rejects. */
  remove(): Promise<void>;
  /** Ends the use of the database. */
  close(): Promise<void>;
}
