/**
 * The storage of `durable_streams.ts`: each stream is an object, and each append an entry of its log.
 *
 * @module
 */
import {
  define,
  DefinedLogObject,
  type LogObjectsHandle,
} from "@devts/devts/define";
import { LogError } from "@devts/devts/objects";

/** The content of one append: bytes, or the texts of JSON messages. */
export type Content = Uint8Array | string[];

/** An entry of the log. One that only ends the stream has no content. */
export interface Entry {
  /** Id of the stream. After a deletion, another one may take its path. */
  readonly id: string;
  readonly content: Content | null;
  readonly isLast: boolean;
}

/** The settings and the state of a stream. */
export interface Meta {
  readonly id: string;
  readonly type: string;
  readonly ttl: number | null;
  readonly expires: string | null;
  /** The appends before `at` are those of another stream. */
  readonly fork: { path: string; at: number; sub: number } | null;
  /** Number of appends. */
  readonly end: number;
  readonly closed: boolean;
  /** The producer that has closed it, and the last `Stream-Seq`. */
  readonly closer?: string;
  readonly seq?: string;
  /** `true` if it is deleted, and only its forks read it. */
  readonly gone?: boolean;
}

/** A request to append, to close, or both. */
export interface Append {
  readonly content: Content | null;
  readonly type: string;
  readonly close: boolean;
  readonly seq: string | null;
  readonly producer: { id: string; epoch: number; seq: number } | null;
}

/** What the answer to a request says. */
export interface Outcome {
  readonly status: number;
  readonly meta?: Meta | undefined;
  readonly headers?: Record<string, number>;
}

/** Returns a content type without its parameters. */
export function mime(type: string): string {
  return type.replace(/;.*/, "").trim().toLowerCase();
}

function settingsOf({ type, ttl, expires, closed, fork }: Meta): string {
  return JSON.stringify([mime(type), ttl, expires, closed, fork]);
}

class Stream extends DefinedLogObject<Entry> {
  /** With `touch`, its time to live begins again. */
  head(touch = false): Outcome {
    // The alarm may be a moment late.
    if ((this.alarm ?? Infinity) <= Date.now()) this.#drop();
    const meta = this.meta();
    if (!meta || meta.gone) return { status: meta ? 410 : 404 };
    if (touch && meta.ttl !== null) {
      this.setAlarm(Date.now() + 1_000 * meta.ttl);
    }
    return { status: 200, meta };
  }

  meta(): Meta | undefined {
    return this.store.get<Meta>("meta");
  }

  create(meta: Meta, contents: Content[]): Outcome {
    if (this.head().status === 404) {
      this.#write(meta, contents);
      if (meta.expires) {
        this.setAlarm(Math.max(Date.now(), Date.parse(meta.expires)));
      }
      return { status: 201, meta: this.head(true).meta };
    }
    this.#leaveSource(meta);
    return this.compare(meta);
  }

  /** Says what has become of a request to create this stream. */
  compare(wanted: Meta): Outcome {
    const { meta } = this.head();
    if (meta?.id === wanted.id) return { status: 201, meta };
    const isSame = meta && settingsOf(meta) === settingsOf(wanted);
    return isSame ? { status: 200, meta } : { status: 409 };
  }

  /** Keeps this stream for a fork. The durable call then creates that, even if this server fails. */
  fork(id: string, path: string, meta: Meta, contents: Content[]): boolean {
    if (this.head().meta?.id !== id) return false;
    this.store.set(`fork/${meta.id}`, true);
    this.publish(streams.at(path)).create(meta, contents);
    return true;
  }

  release(fork: string): void {
    if (this.store.delete(`fork/${fork}`) && this.meta()?.gone) this.#drop();
  }

  append({ content, type, close, seq, producer }: Append): Outcome {
    const { status, meta } = this.head(true);
    if (!meta) return { status };
    const row = `producer/${producer?.id}`;
    const [epoch, last] = this.store.get<[number, number]>(row) ?? [-1, -1];
    const ack = (epoch = 0, seq = 0): Record<string, number> =>
      producer ? { "producer-epoch": epoch, "producer-seq": seq } : {};
    const known = { meta, headers: ack(epoch, last) };
    const closer = JSON.stringify(producer);
    if (producer && producer.epoch < epoch) return { ...known, status: 403 };
    if (meta.closed) {
      const isRepeat = producer ? meta.closer === closer : !content;
      return isRepeat ? { ...known, status: 204 } : { meta, status: 409 };
    }
    if (content && mime(type) !== mime(meta.type)) return { status: 409 };
    const next = producer && producer.epoch === epoch ? last + 1 : 0;
    if (producer && producer.seq < next) return { ...known, status: 204 };
    if (producer && producer.seq > next) {
      const headers = {
        "producer-expected-seq": next,
        "producer-received-seq": producer.seq,
      };
      return { status: next === 0 && epoch >= 0 ? 400 : 409, headers };
    }
    if (seq !== null && seq <= (meta.seq ?? "")) return { status: 409 };
    if (producer) this.store.set(row, [producer.epoch, producer.seq]);
    this.#write(
      { ...meta, closed: close, closer, seq: seq ?? meta.seq ?? "" },
      content ? [content] : [],
    );
    return {
      status: producer && content ? 200 : 204,
      meta: this.meta(),
      headers: ack(producer?.epoch, producer?.seq),
    };
  }

  remove(): Outcome {
    const { status, meta } = this.head();
    if (meta) this.#drop();
    return { status: meta ? 204 : status };
  }

  override onAlarm(): void {
    this.#drop();
  }

  #write(meta: Meta, contents: Content[]): void {
    const { id, closed, end } = meta;
    const all = closed && contents.length === 0 ? [null] : contents;
    for (const [at, content] of all.entries()) {
      const isLast = closed && at === all.length - 1;
      this.log.append({ id, content, isLast });
    }
    this.store.set("meta", { ...meta, end: end + contents.length });
  }

  #drop(): void {
    const meta = this.meta();
    if (!meta) return;
    if (this.store.list("fork/", { first: 1 }).length === 0) {
      this.#leaveSource(meta);
      return this.store.clear();
    }
    this.setAlarm(null);
    this.store.set("meta", { ...meta, gone: true });
  }

  #leaveSource({ fork, id }: Meta): void {
    if (fork) this.publish(streams.at(fork.path)).release(id);
  }
}
export const streams = define.objects("streams", Stream);

/** Yields the entries from an offset, also those before a fork. With a signal, it waits for new ones until that aborts. */
export async function* read(
  handle: LogObjectsHandle<Stream>,
  path: string,
  { id, fork }: Meta,
  from: number,
  signal?: AbortSignal,
): AsyncGenerator<Entry, void> {
  if (fork && from < fork.at) {
    const source = await handle.get(fork.path).meta();
    for await (
      const entry of source ? read(handle, fork.path, source, from) : []
    ) {
      yield { ...entry, isLast: false };
      if (++from === fork.at) break;
    }
    if (from < fork.at) throw new StreamGone();
  }
  const options = { from: from - (fork?.at ?? 0), follow: !!signal, signal };
  try {
    for await (const { data } of handle.read(path, options)) {
      if (data.id !== id) throw new StreamGone();
      yield data;
    }
  } catch (error) {
    if (error instanceof LogError) throw new StreamGone();
    if (!signal?.aborted) throw error;
  }
}

/** Is thrown if a stream is deleted while it is read. */
export class StreamGone extends Error {}
