/** Counts and logs what clients do wrong. They can do it at any rate, so each cause logs once a minute. */
import type { Scope } from "@devts/node";
import { warnEvery } from "@devts/node/internal";
import { type Client, CloseCode } from "./client.ts";
import { MAX_PER_SOCKET, MAX_SOCKET_LENGTH } from "./presence.ts";

const LOG_INTERVAL = 60_000;
/** Maximum length of a document's name in the log, in characters. */
const MAX_LOGGED = 100;
const USE_Y_WEBSOCKET =
  "replace HocuspocusProvider with WebsocketProvider of y-websocket, which Tiptap accepts, too";

const REFUSALS = {
  name: {
    code: CloseCode.malformed,
    reason:
      "the name of a document needs 1 to 1024 characters, and no prefix devts.deleted/",
    remedy:
      `pass connect() the path of the URL; if the client is Hocuspocus, ${USE_Y_WEBSOCKET}`,
  },
  malformed: {
    code: CloseCode.malformed,
    reason: "the message is malformed",
    remedy: "the document is unchanged",
  },
  tooLarge: {
    code: CloseCode.tooLarge,
    reason: "the document would exceed its size limit",
    remedy: "delete content, or raise `maxSize` of documents()",
  },
  deleted: {
    code: CloseCode.deleted,
    reason: "the document was deleted",
    remedy:
      "the client must discard its copy from before that. If it is a template that all clients apply, apply it with edit() first",
  },
  hocuspocus: {
    code: CloseCode.otherProtocol,
    reason: "the server speaks y-websocket, not Hocuspocus",
    remedy: USE_Y_WEBSOCKET,
  },
} as const;

/** A reason to disconnect a client permanently. */
export type Refusal = keyof typeof REFUSALS;

/** The counters and the log of all documents of a server. */
export class Reports {
  readonly counts = {
    refusedClients: 0,
    droppedUpdates: 0,
    droppedPresences: 0,
  };
  readonly #scope: Pick<Scope, "clock" | "logger">;

  constructor(scope: Pick<Scope, "clock" | "logger">) {
    this.#scope = scope;
  }

  /** Disconnects a client with a code that stops its retries. */
  refuse(name: string, client: Client, refusal: Refusal): void {
    const { code, reason, remedy } = REFUSALS[refusal];
    client.isRefused = true;
    client.close(code, reason);
    this.counts.refusedClients++;
    this.warn(name, `refused a client: ${reason}`, remedy);
  }

  /** Reports a presence that other clients will not see. */
  dropPresence(name: string): void {
    this.counts.droppedPresences++;
    this.warn(
      name,
      "dropped a presence",
      `a socket can announce ${MAX_PER_SOCKET} JSON objects, with ${MAX_SOCKET_LENGTH} characters in all`,
    );
  }

  /** Logs a warning about a document. `what` is one of a fixed set of strings. */
  warn(name: string, what: string, details: string): void {
    const shown = JSON.stringify(String(name).slice(0, MAX_LOGGED));
    warnEvery(
      this.#scope,
      LOG_INTERVAL,
      what,
      `document ${shown}: ${what}; ${details}`,
    );
  }
}
