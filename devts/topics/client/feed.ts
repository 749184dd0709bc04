/** Follows the end of a topic for all readers and workers of this node, and shares the calls of its readers. */
import type { Scope } from "@devts/node";
import { outsideRequest, Slots } from "@devts/node/internal";
import type { Objects, Remote } from "@devts/node/objects";
import { HEAD, type Page, type Place } from "../messages.ts";
import type { Head } from "../owner/head.ts";

/** Maximum number of reads that are under way. */
const MAX_READS = 32;

/** What the feed had heard at some moment: the numbers of announcements, and of starts of its watch. */
export type Heard = readonly [announcements: number, starts: number];

/** A page, with what was heard before it was asked for. */
export type Read = readonly [page: Page, heard: Heard];

/** The news of one topic. */
export class Feed {
  /** Readers that wait for news. Each is called once. */
  readonly waiting = new Set<() => void>();
  /** The functions that wake the workers of this node, by name. */
  readonly workers = new Map<string, () => void>();
  readonly #scope: Pick<Scope, "id" | "defer" | "signal">;
  readonly #objects: Objects<Head>;
  readonly #head: Remote<Head>;
  #isFollowing = false;
  #end = 0;
  #heard: Heard = [0, 0];
  readonly #shared = new Map<string, Promise<Read>>();
  readonly #reads = new Slots(MAX_READS);

  constructor(
    scope: Pick<Scope, "id" | "defer" | "signal">,
    objects: Objects<Head>,
  ) {
    this.#scope = scope;
    this.#objects = objects;
    this.#head = objects.get(HEAD);
    scope.signal.addEventListener("abort", () => this.#wakeReaders());
  }

  /** Watches the owner from now on. A node that only publishes gets no announcements. */
  follow(): void {
    if (this.#isFollowing || this.#scope.signal.aborted) return;
    this.#isFollowing = true;
    const watch = outsideRequest(() =>
      this.#objects.watch(HEAD, {
        // Announcements may have been lost.
        start: (end) => this.#hear(end, null, 1),
        event: ({ end, wake }) => this.#hear(end, wake, 0),
      })
    );
    this.#scope.defer(() => watch[Symbol.dispose]());
  }

  /** Returns true if a reader at the end of an earlier page may find more, or another history. */
  hasNews(next: number, [announcements, starts]: Heard): boolean {
    return this.#heard[1] > starts ||
      this.#heard[0] > announcements && this.#end > next;
  }

  /** Reads a page. It may lack what was published since an earlier call for the same cursor. */
  readShared(from: number, before: number | null): Promise<Read> {
    const key = `${from}-${before}`;
    let reading = this.#shared.get(key);
    if (!reading) {
      reading = this.read(from, before).finally(() => this.#shared.delete(key));
      this.#shared.set(key, reading);
    }
    return reading;
  }

  read(place: Place, before: number | null): Promise<Read> {
    return this.#reads.run(async () => {
      const heard = this.#heard;
      return [await this.#head.read(place, before, this.#scope.id), heard];
    });
  }

  #hear(end: number, wake: readonly string[] | null, starts: number): void {
    this.#end = end;
    this.#heard = [this.#heard[0] + 1, this.#heard[1] + starts];
    this.#wakeReaders();
    for (const name of wake ?? this.workers.keys()) this.workers.get(name)?.();
  }

  #wakeReaders(): void {
    for (const wake of this.waiting) wake();
    this.waiting.clear();
  }
}
