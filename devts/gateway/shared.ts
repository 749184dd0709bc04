import type { Slots } from "@devts/node/internal";
import type { Quotas } from "./access.ts";
import type { Backlog } from "./watches/backlog.ts";
import type { Definition } from "./definition.ts";
import type { Problems } from "./errors.ts";
import type { Handovers } from "./watches/handovers.ts";
import type { TopicReaders } from "./watches/topic_tail.ts";
import type { Turns } from "./turns.ts";

/** An open answer with watches. */
export interface OpenStream {
  close(): void;
  recheck(): Promise<void>;
}

/** The state that all requests of a gateway share. */
export interface Shared {
  readonly definition: Definition;
  readonly quotas: Quotas;
  readonly problems: Problems;
  /** The open answers with watches. Those of the typed client are under the user and the client's id. */
  readonly streams: Map<string | symbol, OpenStream>;
  /** The readers of each listed topic, by its name. */
  readonly readers: ReadonlyMap<string, TopicReaders>;
  /** Limits the readers of logs that fetch their first page. */
  readonly opening: Slots;
  readonly backlog: Backlog;
  readonly turns: Turns;
  readonly handovers: Handovers;
  /** The results of the listed methods that run, by object and idempotency key. */
  readonly running: Map<string, Promise<unknown>>;
}
