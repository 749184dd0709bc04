/** The rules by which an object may forget the ids of calls. Each check finds a planted fault. */
import { assertEquals, assertThrows } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { seededRandom } from "@devts/routing/testing";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { KeyStore } from "../owner/store/key_store.ts";
import { WriteNumbers } from "../replication/write_numbers.ts";
import { CallInbox, hasReceipts, sweepReceipts } from "./call_inbox.ts";
import type { Delivery, DeliveryResult } from "./inbox.ts";

const PARTS = { CallInbox, sweepReceipts };
const DAY = 86_400_000;

/** An object that gets calls, each of which is its own id. */
class Callee {
  readonly calls: string[] = [];
  readonly quorum = { epoch: 1 };
  readonly store = new KeyStore({
    title: "the callee",
    change: () => true,
    setAlarm: () => {},
    committed: () => Promise.resolve(true),
  }, {
    codec: msgpackr(),
    maxRow: 1_000,
    numbers: new WriteNumbers(1, { now: 0 }),
  });
  readonly parts: typeof PARTS;
  readonly #random = seededRandom(1);
  now = 0;
  #inbox: CallInbox;

  constructor(parts: typeof PARTS) {
    this.parts = parts;
    this.#inbox = this.load();
  }

  load(): CallInbox {
    const context = {
      quorum: this.quorum,
      random: this.#random,
      wallClock: () => this.now,
    };
    return this.#inbox = new this.parts.CallInbox(this.store, context);
  }

  /** Returns a delivery of a sender that has just learned the generation. */
  delivery(...ids: string[]): Delivery<string> {
    const empty = { epoch: -1, generation: 0, entries: [], confirmed: [] };
    const { epoch, generation } = this.receive(empty);
    return { ...empty, epoch, generation, entries: ids.map((id) => [id, id]) };
  }

  receive(delivery: Delivery<string>): DeliveryResult {
    return this.#inbox.receive(delivery, (id) => {
      this.calls.push(id);
      return null;
    });
  }

  /** Delivers a call, and confirms it. Returns the delivery, which a paused owner may still send. */
  complete(id: string, saved = ""): Delivery<string> {
    const delivery = this.delivery(id);
    const { receipt } = this.receive(delivery);
    this.receive({ ...this.delivery(), confirmed: [[receipt, saved]] });
    return delivery;
  }

  pass(time: number): void {
    this.now += time;
    this.delivery();
    this.parts.sweepReceipts(this.store, this.now);
  }
}

type Rule = readonly [(callee: Callee) => void, code: string, fault: string];

const RULES: Readonly<Record<string, Rule>> = {
  "a confirmed call leaves no row": [
    (callee) => {
      callee.complete("a");
      assertEquals(callee.store.size, 0);
    },
    'saved[at] !== "1"',
    "false",
  ],
  "a confirmed id stays for its generation": [
    (callee) => {
      callee.receive(callee.complete("a"));
      assertEquals(callee.calls, ["a"]);
    },
    "this.#confirmed.add(id);",
    "",
  ],
  "it also stays for the next one": [
    (callee) => {
      const late = callee.complete("a");
      callee.pass(11_000);
      callee.receive(late);
      assertEquals(callee.calls, ["a"]);
    },
    "this.#earlier = this.#confirmed;",
    "",
  ],
  "a delivery is refused once its ids may be forgotten": [
    (callee) => {
      const late = callee.complete("a");
      callee.pass(11_000);
      callee.pass(11_000);
      callee.receive(late);
      assertEquals(callee.calls, ["a"]);
    },
    "age !== 0 && age !== 1",
    "false",
  ],
  "an object that is loaded again refuses earlier deliveries": [
    (callee) => {
      const late = callee.complete("a");
      callee.load();
      callee.receive(late);
      assertEquals(callee.calls, ["a"]);
    },
    "Math.floor(context.random() * 2 ** 48)",
    "0",
  ],
  "a confirmation from before a loss of commits deletes no receipt": [
    (callee) => {
      const delivery = callee.delivery("a");
      const { receipt } = callee.receive(delivery);
      callee.quorum.epoch++;
      callee.load();
      callee.receive({ ...delivery, confirmed: [[receipt, ""]] });
      callee.load();
      callee.receive(callee.delivery("a"));
      assertEquals(callee.calls, ["a"]);
    },
    "delivery.epoch !== epoch",
    "false",
  ],
  "the receipt of a call in a backup stays, as its callee is read later": [
    (callee) => {
      callee.complete("a", "1");
      callee.pass(29 * DAY);
      callee.load();
      callee.receive(callee.delivery("a"));
      assertEquals(callee.calls, ["a"]);
    },
    'saved[at] !== "1"',
    "true",
  ],
  "a receipt that nobody confirms is deleted after 30 days": [
    (callee) => {
      callee.receive(callee.delivery("a"));
      callee.pass(30 * DAY);
      assertEquals(hasReceipts(callee.store), false);
    },
    "at <= now - KEEP",
    "false",
  ],
};

for (const [name, [check, code, fault]] of Object.entries(RULES)) {
  Deno.test(name, () => check(new Callee(PARTS)));
  const file = "call_inbox.ts";
  const folder = "node/objects/outbox/";
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { file, code, fault, folder },
    [file],
    (mutant) => {
      assertThrows(() =>
        check(new Callee(Object.assign({ ...PARTS }, mutant)))
      );
    },
  ));
}
