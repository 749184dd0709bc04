import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { pass } from "../../tests/_support.ts";
import { ChangeQueue } from "./change_queue.ts";
import type { Answer, Replica, SentChange } from "../wire/replica.ts";

const HOSTS = ["a#1", "b#1", "c#1"];

function change(key: string): SentChange {
  return {
    key,
    from: [1, 1],
    rows: [],
    piece: 0,
    isLast: true,
    size: 9,
    head: { version: [1, 2], size: 0, alarm: 0 },
    term: { partition: 1, epoch: 1, table: 1 },
  };
}

/** Sends changes to three hosts, which answer after different times, in ms. */
class Owner {
  readonly clock = new VirtualClock();
  /** The keys of each message to the first host, with its time. */
  readonly sent: [at: number, ...keys: string[]][] = [];
  /** The keys whose changes each host has stored, with its time. */
  readonly stored: string[] = [];
  readonly #queue: ChangeQueue;

  constructor(delays: readonly number[]) {
    this.#queue = new ChangeQueue(this.clock, (host) => {
      const index = HOSTS.indexOf(host);
      return this.#hostOf(index, delays[index] ?? 0);
    });
  }

  write(...keys: string[]): void {
    for (const key of keys) {
      for (const host of HOSTS) {
        this.#queue.add(host, change(key), (answer) => {
          const what = answer === null ? "lost" : "stored";
          this.stored.push(`${this.clock.now()} ${host} ${what} ${key}`);
        });
      }
    }
  }

  #hostOf(index: number, delay: number): Replica {
    const nothing = (): Promise<null> => Promise.resolve(null);
    return {
      seal: nothing,
      confirm: nothing,
      head: nothing,
      rows: nothing,
      list: nothing,
      alarms: nothing,
      forget: nothing,
      write: (changes) => {
        const keys = changes.map(({ key }) => key);
        if (index === 0) this.sent.push([this.clock.now(), ...keys]);
        if (delay < 0) return Promise.reject(new Error("the disk has failed"));
        const answers = changes.map((): Answer<true> => ({ ok: true }));
        return new Promise((resolve) =>
          void this.clock.after(delay, () => resolve(answers))
        );
      },
    };
  }
}

Deno.test("a change leaves at once, and later ones wait until a majority has answered", async () => {
  const owner = new Owner([0.5, 1, 9]);
  owner.write("k1", "k2");
  await pass(owner.clock, 0.25);
  owner.write("k3");
  await pass(owner.clock, 0.25);
  owner.write("k4");
  await pass(owner.clock, 20);
  owner.write("k5");
  await pass(owner.clock, 20);
  assertEquals(owner.sent, [[0, "k1", "k2"], [1, "k3", "k4"], [20.5, "k5"]]);
  assertEquals(owner.stored.length, 15);
});

Deno.test("changes wait for 10 ms if the hosts need longer", async () => {
  const owner = new Owner([30, 30, 30]);
  owner.write("k1");
  await pass(owner.clock, 1);
  owner.write("k2");
  await pass(owner.clock, 1);
  owner.write("k3");
  await pass(owner.clock, 50);
  assertEquals(owner.sent, [[0, "k1"], [11, "k2", "k3"]]);
});

Deno.test("a change whose host fails has no answer", async () => {
  const owner = new Owner([-1, 0, 0]);
  owner.write("k1");
  await pass(owner.clock, 1);
  assertEquals(owner.stored.toSorted(), [
    "0 a#1 lost k1",
    "0 b#1 stored k1",
    "0 c#1 stored k1",
  ]);
});
