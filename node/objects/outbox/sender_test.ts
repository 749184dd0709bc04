/** The rules by which a target may forget ids. Each check finds a planted fault. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { VirtualClock } from "@devts/routing/testing";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { KeyStore } from "../owner/store/key_store.ts";
import { WriteNumbers } from "../replication/write_numbers.ts";
import { type Delivery, Inbox } from "./inbox.ts";
import { type Offer, Sender } from "./sender.ts";

const PARTS = { Inbox, Sender };

function storeIn(epoch: number): KeyStore {
  return new KeyStore({
    title: "the target",
    change: () => true,
    setAlarm: () => {},
    committed: () => Promise.resolve(true),
  }, {
    codec: msgpackr(),
    maxRow: 1_000_000,
    numbers: new WriteNumbers(epoch, { now: 0 }),
  });
}

/** A target, and nodes that send to it. */
class Target {
  readonly clock = new VirtualClock();
  readonly items: unknown[] = [];
  #epoch = 1;
  store = storeIn(1);
  readonly #parts: typeof PARTS;
  #inbox: Inbox;
  #others = 0;

  constructor(parts: typeof PARTS) {
    this.#parts = parts;
    this.#inbox = this.failOver();
  }

  failOver(): Inbox {
    const now = (): number => this.clock.now();
    const rows = this.store.entries();
    this.store = storeIn(++this.#epoch);
    for (const [name, value] of rows) this.store.set(name, value);
    return this.#inbox = new this.#parts.Inbox(this.store, this.#epoch, now);
  }

  /** Returns a node's sender. Once it knows the target, its deliveries arrive after `arrives`. */
  sender(arrives: Promise<void> = Promise.resolve()): Sender {
    const { signal } = new AbortController();
    return new this.#parts.Sender({
      clock: this.clock,
      later: (delay, work) => void this.clock.after(delay, work),
      signal,
    }, {
      maxBytes: 1_000,
      whyFull: () => "it is full",
      encode: (_, data) => data,
      deliver: async (delivery: Delivery<unknown>) => {
        if (delivery.generation > 0) await arrives;
        return this.#inbox.receive(
          delivery,
          (item) => this.items.push(item) > 0,
        );
      },
    });
  }

  /** Sends an item until the target has it, or the offer is no longer current. */
  async send(
    sender: Sender,
    id: string,
    offer: Partial<Offer> = {},
  ): Promise<void> {
    const { isCurrent = () => true, remove = () => Promise.resolve(true) } =
      offer;
    let isTaken = false;
    do {
      await sender.send({
        entries: [{ id, item: id, size: 1 }],
        isCurrent,
        isSaved: offer.isSaved ?? (() => false),
        remove(count) {
          isTaken = true;
          return remove(count);
        },
      });
    } while (!isTaken && isCurrent());
  }

  /** Lets other items arrive for a minute. */
  async passMinute(): Promise<void> {
    const sender = this.sender();
    for (let second = 0; second < 60; second++) {
      await this.clock.settle(this.send(sender, `other ${this.#others++}`));
      await this.clock.pass(1_000);
    }
  }

  countOf(id: string): number {
    return this.items.filter((item) => item === id).length;
  }
}

type Check = (target: Target) => Promise<void>;

const RULES: Readonly<Record<string, readonly [Check, Mutation]>> = {
  "an id stays until its source has committed the deletion": [
    async (target) => {
      const remove = (): Promise<boolean> => Promise.resolve(false);
      await target.clock.settle(target.send(target.sender(), "a", { remove }));
      await target.passMinute();
      target.failOver();
      await target.clock.settle(target.send(target.sender(), "a"));
      assertEquals(target.countOf("a"), 1);
    },
    { file: "sender.ts", code: ".includes(false)", fault: ".length < 0" },
  ],
  "the delivery of a paused owner is refused once its ids may be forgotten": [
    async (target) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      let isOwner = true;
      const isCurrent = (): boolean => isOwner;
      const late = target.send(target.sender(promise), "a", { isCurrent });
      await target.clock.pass(10);
      isOwner = false;
      await target.clock.settle(target.send(target.sender(), "a"));
      await target.passMinute();
      resolve();
      await target.clock.settle(late);
      assertEquals(target.countOf("a"), 1);
    },
    { file: "inbox.ts", code: "known !== generation - 1", fault: "false" },
  ],
  "an item whose commit the storage has lost does not reach the next owner of the target":
    [
      async (target) => {
        const { promise, resolve } = Promise.withResolvers<void>();
        let isOwner = true;
        const isCurrent = (): boolean => isOwner;
        const sender = target.sender(promise);
        const late = target.send(sender, "lost", { isCurrent });
        await target.clock.pass(10);
        // A loss ends the ownership of all keys, and the call of the target is retried.
        isOwner = false;
        target.failOver();
        resolve();
        await target.clock.settle(late);
        await target.clock.settle(target.send(sender, "next"));
        assertEquals(target.items, ["next"]);
      },
      { file: "inbox.ts", code: "knownEpoch !== epoch", fault: "false" },
    ],
  "an id stays if the storage may have lost the deletion of its item": [
    async (target) => {
      await target.clock.settle(target.send(target.sender(), "a"));
      target.failOver();
      await target.passMinute();
      await target.clock.settle(target.send(target.sender(), "a"));
      assertEquals(target.countOf("a"), 1);
    },
    { file: "inbox.ts", code: "knownEpoch !== epoch", fault: "false" },
  ],
  "an owner without a lease sends nothing": [
    async (target) => {
      await target.clock.settle(target.send(target.sender(), "a"));
      await target.passMinute();
      const sender = target.sender();
      await target.clock.settle(target.send(sender, "b"));
      const isCurrent = (): boolean => false;
      await target.clock.settle(target.send(sender, "a", { isCurrent }));
      assertEquals(target.countOf("a"), 1);
    },
    { file: "sender.ts", code: "!next.offer.isCurrent()", fault: "false" },
  ],
  "a confirmed id stays for the deliveries of the generation before": [
    async (target) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      const late = target.send(target.sender(promise), "a");
      const sender = target.sender();
      await target.clock.settle(target.send(sender, "a"));
      await target.clock.pass(11_000);
      await target.clock.settle(target.send(sender, "b"));
      resolve();
      await target.clock.settle(late);
      assertEquals(target.countOf("a"), 1);
    },
    { file: "inbox.ts", code: "number - 2", fault: "number - 1" },
  ],
  "confirmed ids are forgotten": [
    async (target) => {
      await target.passMinute();
      await target.passMinute();
      assert(target.store.list().length < 25);
    },
    { file: "inbox.ts", code: "ids && !confirmedIn", fault: "false" },
  ],
  "the id of an item in a backup stays, as its target is read later": [
    async (target) => {
      const isSaved = (): boolean => true;
      await target.clock.settle(target.send(target.sender(), "a", { isSaved }));
      await target.passMinute();
      await target.clock.settle(target.send(target.sender(), "a"));
      assertEquals(target.countOf("a"), 1);
    },
    {
      file: "sender.ts",
      code: "[receipt, saved]",
      fault: '[receipt, ""]',
    },
  ],
  "the other ids of its delivery do not, as they would displace it": [
    async (target) => {
      const sender = target.sender();
      await target.clock.settle(target.send(sender, "first"));
      await target.clock.settle(Promise.all([
        target.send(sender, "fresh"),
        target.send(sender, "saved", { isSaved: () => true }),
      ]));
      await target.passMinute();
      const stored = JSON.stringify(target.store.list());
      assert(stored.includes("saved") && !stored.includes("fresh"));
    },
    { file: "inbox.ts", code: 'flags[at] === "1"', fault: "true" },
  ],
  "the ids that nobody confirms are bounded": [
    async (target) => {
      const sender = target.sender();
      const remove = (): Promise<boolean> => Promise.resolve(false);
      for (let n = 0; n < 1_200; n++) {
        await target.clock.settle(target.send(sender, `${n}`, { remove }));
      }
      await target.passMinute();
      assert(target.store.list().length < 1_025);
    },
    { file: "inbox.ts", code: "> MAX_UNCONFIRMED", fault: "< 0" },
  ],
};

for (const [name, [check, fault]] of Object.entries(RULES)) {
  Deno.test(name, () => check(new Target(PARTS)));
  const folder = "node/objects/outbox/";
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder },
    ["inbox.ts", "sender.ts"],
    async (mutant) => {
      await assertRejects(() =>
        check(new Target(Object.assign({ ...PARTS }, mutant)))
      );
    },
  ));
}
