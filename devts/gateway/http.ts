/** Requests and answers in a form that does not depend on the web server, and the one for `Request` handlers. */
import { Refusal } from "./errors.ts";

/** A request. */
export interface Incoming {
  readonly method: string;
  /** The path with its query. */
  readonly target: string;
  /** The arguments of `authorize`. */
  request(): Request;
  readonly context: unknown;
  header(name: string): string | null;
  /** Reads the body. @throws {Refusal} If it has more than `limit` bytes. */
  text(limit: number): Promise<string>;
}

/** A body without a known end. */
export interface Feed {
  /** Resolves to the next part, or to `null` at the end. */
  read(): Promise<string | null>;
  /** Ends the feed, as its reader has left. */
  cancel(): void;
  /** Called when the feed gives up on a slow reader. */
  onOverflow?: () => void;
}

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Feed | null;
}

export const JSON_HEADERS: Answer["headers"] = {
  "content-type": "application/json",
  "cache-control": "no-store",
};

/** Returns an answer with JSON. */
export function json(value: unknown, status = 200): Answer {
  return { status, headers: JSON_HEADERS, body: JSON.stringify(value) };
}

/** Returns the refusal of a body with more than `limit` bytes. */
export function tooLarge(limit: number): Refusal {
  return new Refusal(413, `The body must have at most ${limit} bytes`);
}

/** Returns the refusal of a body whose sender has left. */
export function cutShort(): Refusal {
  return new Refusal(400, "The body is incomplete");
}

const encoder = new TextEncoder();

/** A `Request`. */
export class WebIncoming implements Incoming {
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

  async text(limit: number): Promise<string> {
    const length = Number(this.#headers.get("content-length") ?? NaN);
    if (length > limit) throw tooLarge(limit);
    try {
      // The web server reads no more than the announced length, and this is much faster than a stream.
      return await (length >= 0 ? this.#request.text() : this.#stream(limit));
    } catch (error) {
      throw error instanceof Refusal ? error : cutShort();
    }
  }

  async #stream(limit: number): Promise<string> {
    const decoder = new TextDecoder();
    let text = "";
    let length = 0;
    for await (const part of this.#request.body ?? []) {
      length += part.length;
      if (length > limit) throw tooLarge(limit);
      text += decoder.decode(part, { stream: true });
    }
    return text + decoder.decode();
  }
}

/** Returns an answer as a `Response`. */
export function responseOf({ status, headers, body }: Answer): Response {
  const isFeed = typeof body === "object" && body !== null;
  return new Response(isFeed ? streamOf(body) : body, { status, headers });
}

function streamOf(feed: Feed): ReadableStream<Uint8Array> {
  let isCancelled = false;
  return new ReadableStream({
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
  }, { highWaterMark: 0 });
}
