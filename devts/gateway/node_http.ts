/** Requests and answers of `node:http`, also inside Express and Fastify. */
import { Buffer } from "node:buffer";
import type { IncomingMessage, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { type Properties, propertiesOf } from "@devts/node/internal";
import { type Body, numberTooLarge } from "./body.ts";
import { Refusal, SetupError } from "./errors.ts";
import {
  type Answer,
  cutShort,
  type Feed,
  type Incoming,
  refuseCompressed,
  tooLarge,
  withinLimit,
} from "./http.ts";

/** Time in which a client must read the rest of a stream that has ended, in ms. */
const LAST_READ = 30_000;

/** A request of `node:http`, or a framework's wrapper of one. */
export class NodeIncoming implements Incoming {
  readonly arrivedAt: number = performance.now();
  readonly method: string;
  readonly target: string;
  readonly #message: IncomingMessage;
  readonly #outgoing: NodeOutgoing;

  constructor(readonly context: object, outgoing: NodeOutgoing) {
    this.#outgoing = outgoing;
    const { raw, originalUrl } = propertiesOf(context);
    // The mounts pass this or, in Fastify, its wrapper.
    const message = this.#message = (raw ?? context) as IncomingMessage;
    this.method = message.method ?? "GET";
    // Express removes the path of the mount from `url`.
    this.target = typeof originalUrl === "string"
      ? originalUrl
      : message.url ?? "/";
  }

  request(): Request {
    const { headers, socket } = this.#message;
    const scheme = socket && "encrypted" in socket ? "https" : "http";
    const origin = `${scheme}://${this.header("host")}`;
    const url = URL.canParse(origin) ? origin : "http://localhost";
    const request = new Request(url + this.target, { method: this.method });
    for (const name in headers) {
      if (name[0] !== ":") request.headers.set(name, String(headers[name]));
    }
    return request;
  }

  header(name: string): string | null {
    const { headers } = this.#message;
    const value = headers[name] ??
      (name === "host" ? headers[":authority"] : undefined);
    return value === undefined ? null : String(value);
  }

  signal(): AbortSignal {
    return this.#outgoing.signal();
  }

  allowWait(seconds: number): number {
    return seconds;
  }

  body(limit: number): Body | Promise<Body> {
    const message = this.#message;
    if (Number(this.header("content-length")) > limit) throw tooLarge(limit);
    if (message.readableEnded) {
      return withinLimit(this.#bodyOfMiddleware(), limit);
    }
    if (message.destroyed) throw cutShort();
    refuseCompressed(this);
    return new Promise((resolve, reject) => {
      const parts: Buffer[] = [];
      let length = 0;
      message.on("data", (part: Buffer | string) => {
        if (length > limit) return;
        length += part.length;
        if (length > limit) reject(tooLarge(limit));
        else parts.push(typeof part === "string" ? Buffer.from(part) : part);
      });
      message.on("end", () => resolve(Buffer.concat(parts)));
      message.on("error", () => reject(cutShort()));
    });
  }

  /** Returns the body that a parser of the framework has read. */
  #bodyOfMiddleware(): Body {
    const { body, rawBody } = propertiesOf(this.context);
    if (rawBody instanceof Uint8Array) return rawBody;
    if (body instanceof Uint8Array) return body;
    const announced = this.header("content-length");
    const isEmpty = announced === null
      ? this.header("transfer-encoding") === null && body === undefined
      : announced === "0";
    if (isEmpty) return new Uint8Array();
    if (body === undefined) {
      throw new SetupError(
        "A middleware has read the body, and has not kept it: mount the gateway before it",
      );
    }
    const length = this.header("content-encoding") === null
      ? Number(announced ?? NaN)
      : NaN;
    const type = this.header("content-type") ?? "";
    if (typeof body === "string") {
      // It is the text of the body, or a string that was parsed from it and so has lost two quotes.
      const isParsed = length >= 0
        ? Buffer.byteLength(JSON.stringify(body)) <= length
        : /json/i.test(type);
      if (/utf-?(16|32)/i.test(type)) {
        throw new Refusal(415, "The body must be UTF-8");
      }
      if (!isParsed) return { text: body, length, isParsed };
    } else if (/form/i.test(type.split(";")[0] ?? "")) {
      const message =
        "A middleware has read the body as a form: send the header Content-Type: application/json";
      throw new Refusal(415, message);
    }
    return { text: jsonOf(body), length, isParsed: true };
  }
}

/** Returns the JSON of what a middleware has parsed. */
function jsonOf(body: unknown): string {
  try {
    return JSON.stringify(body, (_, value: unknown) => {
      if (
        value === Infinity || value === -Infinity || typeof value === "bigint"
      ) throw numberTooLarge();
      return value;
    });
  } catch (error) {
    throw error instanceof RangeError
      ? new Refusal(400, "The body has too many levels")
      : error;
  }
}

/** The parts of Fastify's reply that the gateway uses. */
interface FastifyReply {
  readonly raw: ServerResponse;
  readonly sent: boolean;
  code(status: number): unknown;
  getHeader(name: string): unknown;
  header(name: string, value: string): unknown;
  send(payload?: unknown): unknown;
}

/** A response of `node:http`, or a framework's wrapper of one. */
export class NodeOutgoing {
  readonly #raw: ServerResponse;
  readonly #reply: FastifyReply | null;

  constructor(response: object) {
    const fields: Properties = propertiesOf(response);
    // Only Fastify has this method, and the other mounts pass the response itself.
    const reply = typeof fields.hijack === "function"
      ? response as FastifyReply
      : null;
    this.#raw = reply?.raw ?? response as ServerResponse;
    // An application that has hijacked the reply wants no hooks.
    this.#reply = reply?.sent ? null : reply;
    if (!reply || reply.sent) return;
    // Fastify sends an empty answer when an async handler around `api.node` resolves.
    const send = reply.send.bind(reply);
    reply.send = (payload) => payload === undefined ? reply : send(payload);
  }

  /** Returns a signal that aborts when the response closes. */
  signal(): AbortSignal {
    if (this.#isClosed) return AbortSignal.abort();
    const closed = new AbortController();
    this.#raw.once("close", () => closed.abort());
    return closed.signal;
  }

  get #isClosed(): boolean {
    return this.#raw.destroyed || this.#raw.socket?.destroyed === true;
  }

  destroy(): void {
    this.#raw.destroy();
  }

  /** Sends an answer. In Fastify it passes the hooks, in which plugins renew sessions and set headers. */
  async send({ status, headers, body }: Answer): Promise<void> {
    const raw = this.#raw;
    const reply = this.#reply;
    const feed = typeof body === "object" ? body : null;
    if (feed) this.#bind(feed);
    for (const name in headers) {
      const value = headers[name] ?? "";
      // HTTP/2 forbids this header.
      if (name === "connection" && "stream" in raw) continue;
      const before = name === "vary" && (reply ?? raw).getHeader(name);
      const all = before ? `${before}, ${value}` : value;
      if (reply) reply.header(name, all);
      else raw.setHeader(name, all);
    }
    if (reply) {
      reply.code(status);
      reply.send(feed ? readableOf(feed) : body ?? "");
    } else {
      raw.statusCode = status;
      if (feed) await pipe(feed, raw);
      else raw.end(body ?? undefined);
    }
  }

  /** Ends a feed with its response, and a response whose client does not read the end of its feed. */
  #bind(feed: Feed): void {
    const raw = this.#raw;
    if (this.#isClosed) return feed.cancel();
    let timer: ReturnType<typeof setTimeout> | undefined;
    feed.onEnd = (isOverflow): void => {
      if (isOverflow && raw.writableNeedDrain) raw.destroy();
      else timer ??= setTimeout(() => raw.destroy(), LAST_READ);
    };
    raw.on("close", () => {
      feed.cancel();
      clearTimeout(timer);
    });
  }
}

function readableOf(feed: Feed): Readable {
  return new Readable({
    highWaterMark: 0,
    read(): void {
      feed.read().then((text) => this.push(text));
    },
    destroy(error, done): void {
      feed.cancel();
      done(error);
    },
  });
}

async function pipe(feed: Feed, response: ServerResponse): Promise<void> {
  let resume: (() => void) | null = null;
  let isClosed = false;
  response.on("drain", () => resume?.());
  response.on("close", () => {
    isClosed = true;
    resume?.();
  });
  // A variable of the loop would keep the last message of each idle connection in memory.
  const passOne = async (): Promise<boolean> => {
    const text = await feed.read();
    if (text === null || isClosed) return false;
    const hasRoom = response.write(text);
    // The middleware `compression` holds data back until then.
    const { flush } = propertiesOf(response);
    if (typeof flush === "function") flush.call(response);
    if (!hasRoom) await new Promise<void>((done) => resume = done);
    resume = null;
    return true;
  };
  while (await passOne());
  response.end();
}
