/** Requests and answers in a form that does not depend on the web server, and the one for `Request` handlers. */
import { Buffer } from "node:buffer";
import { propertiesOf, withoutBuffers } from "@devts/node/internal";
import { tagged, TYPED } from "../client/values.ts";
import type { Body } from "./body.ts";
import { Refusal, SetupError } from "./errors.ts";
import { plainText } from "./input.ts";

/** Longest wait in `Bun.serve`, which by default closes a connection that is idle for 10 s, in seconds. */
const BUN_WAIT = 7;

/** A request. */
export interface Incoming {
  /** The time of `performance.now()` at which it reached the gateway. */
  readonly arrivedAt: number;
  readonly method: string;
  /** The path with its query. */
  readonly target: string;
  /** The arguments of `authorize`. */
  request(): Request;
  readonly context: unknown;
  header(name: string): string | null;
  /** Reads the body. @throws {Refusal} If it has more than `limit` bytes. */
  body(limit: number): Body | Promise<Body>;
  /** Asks the web server to let the answer take some seconds. Returns how many it may take. */
  allowWait(seconds: number): number;
  /** Returns a signal that aborts when the client leaves, if the web server can tell. It may also abort after the answer. */
  signal(): AbortSignal | undefined;
}

/** A body without a known end. */
export interface Feed {
  /** Resolves to the next part, or to `null` at the end. */
  read(): Promise<string | null>;
  /** Ends the feed, as its reader has left. */
  cancel(): void;
  /** Called when the feed ends. `isOverflow` is true if its reader was too slow. */
  onEnd?: (isOverflow: boolean) => void;
}

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Feed | null;
}

const JSON_HEADERS: Answer["headers"] = {
  "content-type": "application/json",
  "cache-control": "no-store",
};

/** Closes the connection after an answer, where the gateway can: in `node:http` with HTTP/1. */
const LAST: Answer["headers"] = { connection: "close" };

/** Returns an answer with JSON. */
export function json(value: unknown, status = 200): Answer {
  return { status, headers: JSON_HEADERS, body: plainText(value) };
}

/** Returns true if the client asks for tagged values. */
export function acceptsTags(incoming: Incoming): boolean {
  return incoming.header("accept")?.includes(TYPED) ?? false;
}

/** Returns an answer with JSON, with tags if the client asks for them. */
export function jsonFor(
  incoming: Incoming,
  value: object,
  status = 200,
): Answer {
  const isTyped = acceptsTags(incoming);
  const sent = withoutBuffers(isTyped ? { ...value, typed: true } : value);
  return json(isTyped ? tagged(sent) : sent, status);
}

/** @throws {Refusal} If a body is compressed. */
export function refuseCompressed(incoming: Incoming): void {
  if (/^(identity)?$/i.test(incoming.header("content-encoding") ?? "")) return;
  throw new Refusal(415, "The body must not be compressed");
}

/** Returns the refusal of a body with more than `limit` bytes. */
export function tooLarge(limit: number): Refusal {
  // The rest of the body is not worth reading.
  return new Refusal(
    413,
    `The body must have at most ${limit} bytes`,
    undefined,
    LAST,
  );
}

/** Returns the body unchanged. @throws {Refusal} If it has more than `limit` bytes. */
export function withinLimit(body: Body, limit: number): Body {
  const size = Buffer.byteLength(body instanceof Uint8Array ? body : body.text);
  if (size > limit) throw tooLarge(limit);
  return body;
}

/** Returns the refusal of a watch whose node has closed. The web server would wait for a client that keeps asking. */
export function shuttingDown(): Refusal {
  return new Refusal(
    503,
    "This server is shutting down: connect again",
    undefined,
    LAST,
  );
}

/** Returns the refusal of a reader whose events cannot wait any longer. */
export function tooSlow(): Refusal {
  const message = "You read the events too slowly: connect again";
  return new Refusal(429, message, "too_slow");
}

/** Returns the refusal of a body whose sender has left. */
export function cutShort(): Refusal {
  return new Refusal(400, "The body is incomplete");
}

const encoder = new TextEncoder();

/** A `Request`. */
export class WebIncoming implements Incoming {
  readonly arrivedAt: number = performance.now();
  readonly method: string;
  readonly target: string;
  readonly #request: Request;
  readonly #headers: Headers;

  constructor(request: Request, readonly context: unknown) {
    const { url } = this.#request = request;
    this.#headers = request.headers;
    this.method = request.method;
    this.target = url.slice(url.indexOf("/", url.indexOf("//") + 2));
  }

  request(): Request {
    return this.#request;
  }

  header(name: string): string | null {
    const value = this.#headers.get(name);
    // HTTP/2 has no such header.
    return value ?? (name === "host" ? new URL(this.#request.url).host : null);
  }

  signal(): AbortSignal | undefined {
    // Once this is read, `Deno.serve` prints a warning about its legacy behaviour.
    return "Deno" in globalThis ? undefined : this.#request.signal;
  }

  allowWait(seconds: number): number {
    if (!("Bun" in globalThis)) return seconds;
    // The server is the context, or in Hono its `env`.
    const server = [this.context, propertiesOf(this.context).env]
      .map(propertiesOf).find(({ timeout }) => typeof timeout === "function");
    if (typeof server?.timeout !== "function") {
      return Math.min(seconds, BUN_WAIT);
    }
    server.timeout(this.#request, Math.ceil(seconds) + 10);
    return seconds;
  }

  async body(limit: number): Promise<Body> {
    const length = Number(this.#headers.get("content-length") ?? NaN);
    if (length > limit) throw tooLarge(limit);
    refuseCompressed(this);
    if (this.#request.bodyUsed) {
      return await this.#bodyOfMiddleware(length, limit);
    }
    try {
      // The web server reads no more than the announced length, and this is much faster than a stream.
      return length >= 0
        ? new Uint8Array(await this.#request.arrayBuffer())
        : await this.#stream(limit);
    } catch (error) {
      throw error instanceof Refusal ? error : cutShort();
    }
  }

  async #stream(limit: number): Promise<Uint8Array> {
    const parts: Uint8Array[] = [];
    let length = 0;
    for await (const part of this.#request.body ?? []) {
      length += part.length;
      if (length > limit) throw tooLarge(limit);
      parts.push(part);
    }
    return Buffer.concat(parts);
  }

  /** Returns the body that the context of Hono has kept. */
  async #bodyOfMiddleware(length: number, limit: number): Promise<Body> {
    const kept = propertiesOf(
      propertiesOf(propertiesOf(this.context).req).bodyCache,
    );
    const [bytes, text]: unknown[] = await Promise.all([
      kept.arrayBuffer,
      kept.text,
    ]);
    const body = bytes instanceof ArrayBuffer
      ? new Uint8Array(bytes)
      : typeof text === "string" && { text, length, isParsed: false };
    if (!body) {
      throw new SetupError(
        "A middleware has read the body: mount the gateway before it, or in Hono pass the context, as in api(c.req.raw, c)",
      );
    }
    return withinLimit(body, limit);
  }
}

/** Returns an answer as a `Response`. */
export function responseOf({ status, headers: all, body }: Answer): Response {
  const { connection: _, ...headers } = all;
  const isFeed = typeof body === "object" && body !== null;
  return new Response(isFeed ? streamOf(body) : body, { status, headers });
}

function streamOf(feed: Feed): ReadableStream<Uint8Array> {
  let isCancelled = false;
  return new ReadableStream(
    {
      async pull(controller): Promise<void> {
        const text = await feed.read();
        if (isCancelled) return;
        if (text === null) controller.close();
        else controller.enqueue(encoder.encode(text));
      },
      cancel(): void {
        isCancelled = true;
        feed.cancel();
      },
    },
    { highWaterMark: 0 },
  );
}
