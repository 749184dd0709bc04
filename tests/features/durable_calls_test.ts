/** What objects and handlers publish to each other, with the real features on one node. */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { jobs, PermanentError } from "@devts/devts/jobs";
import {
  KeyedObject,
  type Objects,
  objects,
  type ObjectsOptions,
} from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { topic } from "@devts/devts/topics";
import { memory } from "@devts/devts/transport/memory";
import { type Step, workflow } from "@devts/devts/workflows";
import { memoryRegisters } from "@devts/node/coordination";
import { virtualWorld, type World } from "../../node/tests/_world.ts";
import { Log } from "../../node/tests/_support.ts";

const MINUTE = 60_000;

/** The accounts whose deposits throw, and what. */
type Bugs = Map<string, Error>;

interface Account extends KeyedObject {
  deposit(amount: number): void;
  transfer(to: string, ...amounts: number[]): void;
  fanOut(count: number): void;
  misuse(how: string): void;
  slowly(): Promise<void>;
  entries(): number[];
  close(): void;
}

interface Bank extends AsyncDisposable {
  readonly node: Node;
  readonly log: Log;
  readonly options: ObjectsOptions;
  readonly bugs: Bugs;
  readonly accounts: Objects<Account>;
}

/** Returns a bank in real time, or in the virtual time of a world. */
function bankOf(world?: World): Bank {
  const [log, storage] = [new Log(), memoryStorage()];
  const node = world?.add("a", { logger: log }).node ??
    createNode({ cluster: "bank", storage, logger: log, transport: memory() });
  const options = world ? { storage, registers: memoryRegisters() } : {};
  const bugs: Bugs = new Map();
  const accounts: Objects<Account> = node.use(
    "accounts",
    objects<Account>(
      class Account extends KeyedObject {
        deposit(amount: number): void {
          this.store.append("entry/", amount);
          const bug = amount === 13 && bugs.get(this.key);
          if (bug) throw bug;
        }
        transfer(to: string, ...amounts: number[]): void {
          this.store.transaction(() => {
            for (const amount of amounts) {
              this.publish(accounts.get(to), "deposit", amount);
              if (amount < 0) throw new RangeError("that is theft");
            }
          });
        }
        fanOut(count: number): void {
          while (count-- > 0) {
            this.publish(accounts.get(`${count}`), "deposit", count);
          }
        }
        misuse(how: string): void {
          const to = accounts.get("bob");
          if (how === "async") this.publish(to, "slowly");
          // @ts-expect-error -- no such method
          if (how === "name") this.publish(to, "deposite", 1);
          // @ts-expect-error -- a string for a number
          if (how === "type") this.publish(to, "deposit", "1");
          // @ts-expect-error -- the key is missing
          if (how === "key") this.publish(accounts, "close");
          if (how === "option") {
            this.publish(accounts.get("bob", { timeout: 5 }), "deposit", 1);
          }
        }
        async slowly(): Promise<void> {}
        entries(): number[] {
          return this.store.list("entry/");
        }
        close(): void {
          this.store.clear();
        }
      },
      options,
    ),
  );
  const close = (): Promise<void> => node.close();
  return { node, log, options, bugs, accounts, [Symbol.asyncDispose]: close };
}

function warningsOf({ log }: Bank): string {
  return log.of("warn").join("\n");
}

Deno.test("durable calls arrive in order, also at long keys, unless their transaction throws", async () => {
  await using bank = bankOf();
  const ada = bank.accounts.get("ada");
  const amounts = Array.from({ length: 1_200 }, (_, n) => n + 20);
  for (const to of ["bob", "ada", "é".repeat(1_024)]) {
    await assertRejects(() => ada.transfer(to, 1, -1), Error, "theft");
    await ada.transfer(to, ...amounts);
    await bank.accounts.delivered("ada");
    assertEquals(await bank.accounts.get(to).entries(), amounts);
  }
  assertEquals(warningsOf(bank), "");
});

Deno.test("an object calls more keys than it has senders, and all can become empty", async () => {
  await using world = virtualWorld();
  const { accounts } = bankOf(world);
  const { clock } = world;
  await clock.settle(accounts.get("ada").fanOut(2_100));
  await clock.settle(accounts.delivered("ada"));
  await clock.settle(Promise.all(Array.from({ length: 2_100 }, async (_, n) => {
    assertEquals(await accounts.get(`${n}`).entries(), [n]);
    await accounts.get(`${n}`).close();
  })));
  await clock.pass(2_000);
  assertEquals(await clock.settle(Array.fromAsync(accounts.keys())), []);
});

Deno.test("a call that throws is undone and retried, and holds up only its source and its key", async () => {
  using clock = testClock();
  await using bank = bankOf();
  const { accounts, bugs } = bank;
  bugs.set("bob", new Error("unlucky"));
  await accounts.get("ada").transfer("bob", 1, 13, 2);
  await accounts.get("ada").transfer("eve", 3);
  await accounts.get("eve").transfer("bob", 4);
  await accounts.delivered("eve");
  await assertRejects(() => accounts.delivered("ada"), Error, "unlucky");
  await clock.advance(5 * MINUTE);
  assertEquals(await accounts.get("bob").entries(), [1, 4]);
  assertEquals(await accounts.get("eve").entries(), [3]);
  assertEquals(accounts.counters.stuckItems, 1);
  assertStringIncludes(warningsOf(bank), 'deposit() of Account "bob" threw');
  bugs.clear();
  await clock.advance(MINUTE);
  assertEquals(await accounts.get("bob").entries(), [1, 4, 13, 2]);
  assertEquals(accounts.counters.stuckItems, 0);
});

Deno.test("a PermanentError drops a call, with a warning", async () => {
  await using bank = bankOf();
  bank.bugs.set("bob", new PermanentError("closed"));
  await bank.accounts.get("ada").transfer("bob", 13, 2);
  await bank.accounts.delivered("ada");
  assertEquals(await bank.accounts.get("bob").entries(), [2]);
  assertEquals(bank.accounts.counters.droppedItems, 1);
  assertStringIncludes(warningsOf(bank), "is dropped");
});

Deno.test("publish refuses a call that cannot be durable", async () => {
  await using bank = bankOf();
  const mistakes = {
    async: "slowly() of Account is async",
    name:
      'pass the name of a method of Account after the object, not "deposite"',
    key: "an object from get(key)",
    option: "write get(key) without `timeout`",
  };
  for (const [how, message] of Object.entries(mistakes)) {
    const ada = bank.accounts.get("ada");
    await assertRejects(() => ada.misuse(how), Error, message);
  }
});

Deno.test("jobs, messages, batches and steps publish to every kind of target, only with their success", async () => {
  using clock = testClock();
  await using bank = bankOf();
  const { node, accounts } = bank;
  const seen: string[] = [];
  const mails = node.use("mails", jobs<string>());
  const news = node.use("news", topic<string>());
  const echoes = node.use(
    "echoes",
    workflow(async (step: Step<{ ping: number }>, from: string) => {
      const ping = await step.waitFor("ping");
      await step.do("note", () => void seen.push(`run ${from} ${ping?.data}`));
    }),
  );
  mails.work((from) => void seen.push(`job ${from}`));
  news.consume("reader", (from) => void seen.push(`message ${from}`));
  const tries = new Map<string, number>();
  type Context = Parameters<Parameters<typeof mails.work>[0]>[1];
  const handle = (
    from: string,
    { publish }: Pick<Context, "publish">,
  ): void => {
    const attempt = (tries.get(from) ?? 0) + 1;
    tries.set(from, attempt);
    publish(accounts.get(from), "deposit", attempt);
    publish(mails, from);
    publish(news, from, { key: from });
    publish(echoes, from, { id: from });
    publish(echoes, attempt, { id: from, message: "ping" });
    if (attempt > 2) {
      // @ts-expect-error -- a misspelled message
      publish(echoes, 1, { id: from, message: "pong" });
      // @ts-expect-error -- a number for an input that is a string
      publish(echoes, 1);
    }
    if (attempt === 1) throw new Error("not yet");
  };
  const work = node.use("work", jobs<string>());
  const events = node.use("events", topic<string>());
  const steps = node.use(
    "steps",
    workflow((step) => step.do("one", (context) => handle("step", context))),
  );
  work.work(handle);
  events.consume("single", handle, { from: "start" });
  events.consumeBatches("batch", (_, context) => handle("batch", context), {
    from: "start",
  });
  await node.start();
  await Promise.all([work.add("job"), events.publish("single"), steps.start()]);
  await clock.advance(MINUTE);
  const sources = ["batch", "job", "single", "step"];
  assertEquals(seen.sort(), [
    ...sources.map((from) => `job ${from}`),
    ...sources.map((from) => `message ${from}`),
    ...sources.map((from) => `run ${from} 2`),
  ]);
  for (const from of sources) {
    assertEquals(await accounts.get(from).entries(), [2]);
  }
});

Deno.test("a consumer keeps the order of items that take several reports", async () => {
  await using bank = bankOf();
  const events = bank.node.use("events", topic<number>());
  const copies = bank.node.use("copies", topic<[number, string]>());
  const padding = "x".repeat(200_000);
  const numbers = Array.from({ length: 60 }, (_, n) => n);
  await events.publishMany(numbers.map((data) => ({ data, key: "one" })));
  events.consume("copy", (n, { publish }) => {
    if (n % 3 > 0) publish(copies, [n, padding]);
  }, { from: "start" });
  const copied: number[] = [];
  for await (const { data: [n] } of copies.read({ from: "start" })) {
    if (copied.push(n) === 40) break;
  }
  assertEquals(copied, numbers.filter((n) => n % 3 > 0));
});

Deno.test("publish throws after its handler, and beyond the size of a message", async () => {
  await using bank = bankOf();
  const mails = bank.node.use("mails", jobs<string>({ attempts: 1 }));
  let late = (): void => {};
  mails.work((text, { publish }) => {
    late = () => publish(mails, "late");
    while (text === "flood") publish(mails, "x".repeat(1_000));
  });
  await mails.result(await mails.add("first"));
  await assertRejects(async () => await late(), Error, "the handler has ended");
  const flood = await mails.add("flood");
  await assertRejects(() => mails.result(flood), Error, "publish less");
});

Deno.test("the result of a call with the id of a step stays until the step cannot run again", async () => {
  await using world = virtualWorld();
  const { node, accounts, options } = bankOf(world);
  const { clock } = world;
  let key = "";
  let isBroken = true;
  const pay = (idempotencyKey: string, amount: number): Promise<void> =>
    accounts.get("ada", { idempotencyKey }).deposit(amount);
  const entries = (): Promise<number[]> =>
    clock.settle(accounts.get("ada").entries());
  const payments = node.use(
    "payments",
    workflow((step) =>
      step.do("pay", { attempts: 1 }, async ({ id }) => {
        await pay(key = `${id}/fee`, 3);
        if (isBroken) throw new Error("the bank is down");
      }), options),
  );
  const id = await clock.settle(payments.start());
  await assertRejects(() => clock.settle(payments.result(id)), Error, "down");
  await clock.pass(25 * MINUTE);
  await clock.settle(pay("other", 1));
  isBroken = false;
  await clock.settle(payments.retry(id));
  await clock.settle(payments.result(id));
  assertEquals(await entries(), [3, 1]);
  await clock.pass(25 * MINUTE);
  await clock.settle(pay(key, 3));
  assertEquals(await entries(), [3, 1, 3]);
});

Deno.test("a result whose key has the ids of two running steps stays until both are over", async () => {
  await using world = virtualWorld();
  const { node, accounts, options } = bankOf(world);
  const { clock } = world;
  const other = Promise.withResolvers<string>();
  const paid = Promise.withResolvers<string>();
  let isBroken = true;
  const pay = (idempotencyKey: string): Promise<void> =>
    accounts.get("ada", { idempotencyKey }).deposit(3);
  const orders = node.use(
    "orders",
    workflow((step) =>
      step.do("order", ({ id }) => {
        other.resolve(id);
        return paid.promise;
      }), options),
  );
  const payments = node.use(
    "payments",
    workflow((step) =>
      step.do("pay", { attempts: 1 }, async ({ id }) => {
        const key = `${await other.promise}/${id}`;
        await pay(key);
        paid.resolve(key);
        if (isBroken) throw new Error("the bank is down");
      }), options),
  );
  await clock.settle(orders.start());
  const id = await clock.settle(payments.start());
  await assertRejects(() => clock.settle(payments.result(id)), Error, "down");
  await clock.pass(25 * MINUTE);
  isBroken = false;
  await clock.settle(payments.retry(id));
  await clock.settle(payments.result(id));
  assertEquals(await clock.settle(accounts.get("ada").entries()), [3]);
  await clock.pass(90 * MINUTE);
  await clock.settle(pay(await paid.promise));
  assertEquals(await clock.settle(accounts.get("ada").entries()), [3, 3]);
});

Deno.test("an idempotency key that returns with other arguments is refused, also after an eviction", async () => {
  await using world = virtualWorld();
  const bank = bankOf(world);
  const { clock } = world;
  const ada = bank.accounts.get("ada", { idempotencyKey: "one" });
  await clock.settle(ada.deposit(100));
  await clock.settle(ada.deposit(100));
  assertEquals(warningsOf(bank), "");
  await clock.pass(5 * MINUTE);
  assertEquals(bank.accounts.counters.objects, 0);
  await assertRejects(
    () => clock.settle(ada.deposit(3)),
    Error,
    "but other arguments",
  );
  assertEquals(await clock.settle(ada.entries()), [100]);
});
