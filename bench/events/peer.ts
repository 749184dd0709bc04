import type { Child } from "../harness/child.ts";

/** The content of the published messages. */
export type Kind = "object128" | "bytes128" | "bytes1k" | "bytes64k";

/**
 * A measured system. Its programs serve these commands, and others that its own `start`
 * needs to connect them. `tests/harness/command_process.ts` describes how commands are sent.
 *
 * - `expect`, with `kind`, `first` and `count`: makes the subscriber expect the messages `first` to
 *   `first + count - 1`.
 * - `arrived`: waits for the last message. Returns `endedAt`, `cpu` since `expect`, `wrong`, and
 *   `sum` of the sequence numbers, counted from `first`.
 * - `publish`, with `kind`, `first` and `count`: waits until all messages have left. Returns
 *   `startedAt` and `cpu`.
 * - `request`, with `count` and `inFlight`: waits for all replies. Returns `startedAt`, `endedAt`,
 *   `cpu`, `p50`, `p99` and `wrong`.
 *
 * Times are in ms, on a clock that all processes share. `cpu` is user and system time in
 * ms, from the operating system. `p50` and `p99` are in µs. A message is wrong if it is
 * lost, duplicated, out of order or changed.
 */
export interface Peer {
  /** Name for people, such as `"NATS under Deno"`. */
  readonly name: string;
  /**
   * The kinds of messages that the system can publish. If empty, it takes part only in
   * requests.
   */
  readonly kinds: readonly Kind[];
  /** `true` if the system supports requests. */
  readonly requests: boolean;
  /** Returns the versions of its parts, such as `{ "nats-server": "2.9.10" }`. */
  versions(): Promise<Readonly<Record<string, string>>>;
  /** Starts a publisher, and subscribers that each get all of its messages. */
  start(
    processes: AsyncDisposableStack,
    subscribers: number,
    options?: StartOptions,
  ): Promise<Party>;
}

/** Options of {@linkcode Peer.start}. */
export interface StartOptions {
  /** Pins the publisher to processor 0 and the subscribers to processor 1. */
  readonly pinned?: boolean;
}

/** The processes of a system. */
export interface Party {
  /** The publisher, which is also the client of requests. */
  readonly publisher: Child;
  /** The subscribers. The first one is also the server of requests. */
  readonly subscribers: readonly Child[];
  /** The server between them, if the system has one. */
  readonly broker?: { readonly pid: number };
}
