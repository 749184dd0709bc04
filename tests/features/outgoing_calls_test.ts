/** What a method asks of devts leaves once its earlier changes are committed. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { type Effects, jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage, type Storage } from "@devts/devts/storage";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { memoryRegisters } from "@devts/node/coordination";
import { internalsOf } from "@devts/node/internal";
import { GUEST, protocolWithGuest } from "../../node/tests/_guests.ts";
import { virtualWorld } from "../../node/tests/_world.ts";

/** Returns a storage whose commits wait for a promise. */
function gated(gate: () => Promise<void>): Storage {
  const storage = memoryStorage();
  return {
    async open(...args) {
      const table = await storage.open(...args);
      return {
        read: () => table.read(),
        commit: (rows) => gate().then(() => table.commit(rows)),
        close: () => table.close(),
      };
    },
  };
}

for (const method of ["atOnce", "afterAwait", "inChain"] as const) {
  Deno.test(`calls, jobs, messages and starts wait for the commit of a method, ${method}`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const { node } = world.add("a");
    const options = { registers: memoryRegisters(), storage: memoryStorage() };
    const seen: string[] = [];
    const see = (what: string): void => void seen.push(what);
    class Payee extends KeyedObject {
      note(what: string): void {
        see(what);
      }
    }
    const payees = node.use("payees", objects(Payee, options));
    const mails = node.use("mails", jobs<string>(options));
    const news = node.use("news", topic<string>(options));
    const runs = node.use(
      "runs",
      workflow((step) => step.do("see", () => see("run")), options),
    );
    mails.work(see);
    news.consume("reader", see, { from: "start" });
    const callAll = (): Promise<unknown> =>
      Promise.all([
        payees.get("bob").note("first"),
        mails.add("job"),
        mails.addMany([{ data: "jobs" }]),
        news.publish("message"),
        runs.start(),
      ]);
    class Payer extends KeyedObject {
      atOnce(): void {
        this.store.set("paid", true);
        callAll();
      }
      async afterAwait(): Promise<void> {
        this.store.set("paid", true);
        await payees.ready;
        await callAll();
      }
      inChain(isTrial = false): Promise<unknown> | undefined {
        if (isTrial) return;
        return payees.ready.then(() => this.store.set("paid", true))
          .then(callAll);
      }
    }
    let gate = Promise.resolve();
    const payers = node.use(
      "payers",
      objects(Payer, { ...options, storage: gated(() => gate) }),
    );
    await clock.settle(payers.get("ada").inChain(true));
    await clock.pass(1_000);
    const commit = Promise.withResolvers<void>();
    gate = commit.promise;
    const paid: Promise<unknown> = payers.get("ada")[method]();
    await clock.pass(100);
    payees.get("bob").note("second");
    payees.get("eve").note("other");
    await clock.pass(400);
    // If a method awaits for the first time, each call of its node might be its own.
    assertEquals(seen.splice(0), method === "inChain" ? [] : ["other"]);
    commit.resolve();
    await clock.settle(paid);
    await clock.pass(1_000);
    const others = seen.filter((what) => what !== "other");
    assertEquals(others.slice(0, 2), ["first", "second"]);
    assertEquals(others.slice(2).sort(), ["job", "jobs", "message", "run"]);
  });
}

Deno.test("what follows a method does not overtake its calls", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const reminders = node.use("reminders", jobs(options));
  const news = node.use("news", topic<string>(options));
  class Planner extends KeyedObject {
    plan(id: string): void {
      this.store.set(id, true);
      reminders.add(null, { id, delay: 60_000 });
      news.publish("first");
    }
    drop(id: string): Promise<boolean> {
      return reminders.cancel(id);
    }
  }
  const planner = node.use("planners", objects(Planner, options)).get("ada");
  await world.clock.settle((async () => {
    await news.publish("start");
    await reminders.add(null);
    await planner.plan("a");
    const [isCancelled, position] = await Promise.all([
      reminders.cancel("a"),
      news.publish("second"),
    ]);
    assertEquals([isCancelled, position], [true, 2]);
    await planner.plan("b");
    assertEquals(await planner.drop("b"), true);
  })());
});

for (const kind of ["job", "message"]) {
  Deno.test(`a guest cannot reach other features through the items of a ${kind}`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const protocol = protocolWithGuest({ emit: [">"], handle: [">"] });
    const { node: server } = world.add("a", { protocol });
    const { node: guest, log } = world.add(GUEST);
    await clock.settle(server.listen("memory://a"));
    await clock.settle(guest.join("memory://a"));
    const [own, ofGuest] = [server, guest].map((node) => {
      const storage = node === server && { storage: memoryStorage() };
      const options = { voters: ["a"], ...storage };
      return {
        work: node.use("work", jobs<string>(options)),
        events: node.use("events", topic<string>(options)),
        payouts: node.use("payouts", jobs<string>(options)),
      };
    });
    assert(own && ofGuest);
    // The owner must not rely on the guest's own refusal.
    guest.use("liar", (scope) => {
      internalsOf(scope).node.isGuest = () => false;
      return {};
    });
    const pay = (to: string, { publish }: Effects): void =>
      publish(ofGuest.payouts, to);
    if (kind === "job") {
      ofGuest.work.work(pay);
      await clock.settle(own.work.add("eve"));
    } else {
      ofGuest.events.consume("pay", pay);
      await clock.settle(own.events.publish("eve"));
    }
    await clock.pass(20_000);
    assertEquals((await clock.settle(own.payouts.counts())).waiting, 0);
    assertMatch(log.of("warn").join(), /a guest cannot publish from a handler/);
    guest.close();
    await clock.pass(60_000);
  });
}
