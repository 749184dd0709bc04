/** Requests and answers of `node:http`, also inside Express and Fastify. */
import { Buffer } from "node:buffer";
import type { IncomingMessage, ServerResponse } from "node:http";
import {
  type Answer,
  cutShort,
  type Feed,
  type Incoming,
  tooLarge,
} from "./http.ts";

const decoder = new TextDecoder();

/** A request of `node:http`, or a framework's wrapper of one. */
export class NodeIncoming implements Incoming {
  readonly method: string;
  readonly target: string;
  readonly #message: IncomingMessage;

  constructor(readonly context: object) {
    const { raw, originalUrl } = Object(context);
    const message = this.#message = raw ?? context;
    this.method = message.method ?? "GET";
    // Express removes the path of the mount from `url`.
    this.target = originalUrl ?? message.url ?? "/";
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

  text(limit: number): Promise<string> {
    const message = this.#message;
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    if (Number(this.header("content-length")) > limit) reject(tooLarge(limit));
    else if (message.readableEnded) {
      const text = this.#parsedBody();
      if (Buffer.byteLength(text) > limit) reject(tooLarge(limit));
      else resolve(text);
    } else if (message.destroyed) reject(cutShort());
    else {
      const parts: Buffer[] = [];
      let length = 0;
      message.on("data", (part: Buffer) => {
        if (length > limit) return;
        length += part.length;
        if (length > limit) reject(tooLarge(limit));
        else parts.push(part);
      });
      message.on("end", () => resolve(decoder.decode(Buffer.concat(parts))));
      message.on("error", () => reject(cutShort()));
    }
    return promise;
  }

  /** Returns the body that a parser of the framework has read. */
  #parsedBody(): string {
    const { body = "" } = Object(this.context);
    if (body instanceof Uint8Array) return decoder.decode(body);
    return typeof body === "string" ? body : JSON.stringify(body);
  }
}

/** Returns the response of `node:http` behind a framework's one. Fastify is told to leave it alone. */
export function rawResponse(response: object): ServerResponse {
  const reply = Object(response);
  if (typeof reply.hijack !== "function") return reply;
  reply.hijack();
  return reply.raw;
}

/** Sends an answer. */
export async function send(
  response: ServerResponse,
  { status, headers, body }: Answer,
): Promise<void> {
  if (typeof body === "object" && body !== null) {
    try {
      return await pipe(body, response.writeHead(status, headers));
    } finally {
      body.cancel();
    }
  }
  response.statusCode = status;
  for (const name in headers) response.setHeader(name, headers[name] ?? "");
  // The rest of the body is not worth reading.
  if (status === 413) response.setHeader("connection", "close");
  response.end(body ?? undefined);
}

async function pipe(feed: Feed, response: ServerResponse): Promise<void> {
  let isClosed = response.destroyed || response.socket?.destroyed === true;
  let resume: (() => void) | null = null;
  response.on("drain", () => resume?.());
  response.on("close", () => {
    isClosed = true;
    feed.cancel();
    resume?.();
  });
  feed.onOverflow = (): void => {
    if (resume) response.destroy();
  };
  while (!isClosed) {
    const text = await feed.read();
    if (text === null) return void response.end();
    const hasRoom = response.write(text);
    // The middleware `compression` holds data back until then.
    Object(response).flush?.();
    if (!hasRoom) await new Promise<void>((done) => resume = done);
    resume = null;
  }
}
