/**
 * The rules of owners, one by one, with real replicas on several hosts in virtual time. Each fails if its rule
 * is broken.
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { pass } from "../../tests/_support.ts";
import { Cluster, HOSTS, TIMEOUT } from "./_cluster.ts";
import type { Rule, RuleParts } from "./_rules.ts";

/**
 * Lets a write reach only the fourth host, which is getting replicas. Then its owner fails, and the next one
 * knows nothing of the write.
 */
async function withLeftover(parts: RuleParts): Promise<Cluster> {
  const cluster = await Cluster.start(parts);
  const { owner, away } = cluster.failOver("a#1", "b#1", "c#1");
  await cluster.call("write", "old");
  owner.configure({ ...owner.quorum, next: ["a#1", "b#1", "d#1"] });
  await cluster.call("read");
  for (const host of HOSTS.slice(0, 3)) away.add(host);
  const lost = assertRejects(() => cluster.send("write", "lost"));
  await pass(cluster.clock, 100);
  away.clear();
  cluster.failOver("a#1", "b#1", "c#1");
  await lost;
  assertEquals(await cluster.call("read"), "old");
  return cluster;
}

/** Rules of owners. */
export const OWNER_RULES: Readonly<Record<string, Rule>> = {
  "a deleted key stays deleted if a host with an old replica gets new ones": {
    async check(parts) {
      const cluster = await Cluster.start(parts);
      cluster.failOver("a#1", "b#1", "d#1");
      await cluster.call("write", "hello");
      await cluster.move("a#1", "b#1", "c#1");
      await cluster.call("clear");
      await pass(cluster.clock, 2 * TIMEOUT);
      await cluster.forget();
      await cluster.move("a#1", "b#1", "d#1");
      cluster.failOver("a#1", "b#1", "d#1");
      assertEquals(await cluster.call("read"), "");
    },
    fault: {
      file: "disk_replica.ts",
      code:
        "rows.push({ key: writtenKey(id), value: encodeVersion(version) });",
      fault: "rows.push({ key: writtenKey(id), value: null });",
    },
  },
  "an owner reads from its own replica alone only while all replicas are equal":
    {
      async check(parts) {
        const cluster = await Cluster.start(parts);
        const { owner, away, unreadable } = cluster.failOver(
          "a#1",
          "b#1",
          "c#1",
        );
        await cluster.call("write", "old");
        await cluster.wait(owner.repair([]));
        await cluster.forget();
        for (const host of ["b#1", "c#1"]) unreadable.add(host);
        const other = cluster.reply("new key", "read");
        assertEquals(
          typeof await cluster.wait(Promise.resolve(other)),
          "object",
        );
        unreadable.clear();
        assertEquals(await cluster.call("read"), "old");
        away.add("a#1");
        await cluster.call("write", "new");
        await cluster.forget();
        away.clear();
        assertEquals(await cluster.call("read"), "new");
      },
      fault: {
        file: "eviction.ts",
        code: "if (!object.replicas.isComplete) antiEntropy.diverged();",
        fault: "",
      },
    },
  "an evicted key keeps a result while its caller may retry": {
    async check(parts) {
      const cluster = await Cluster.start(parts);
      const { owner } = cluster.failOver("a#1", "b#1", "c#1");
      const id = { number: 1, lowest: 1, received: [], timeout: 60_000 };
      const write = (): Promise<unknown> =>
        cluster.wait(Promise.resolve(
          owner.call("lobby", { ...id, caller: "y" }, "write", ["first"]),
        ));
      await write();
      await cluster.forget();
      await cluster.call("write", "second");
      await write();
      assertEquals(await cluster.call("read"), "second");
    },
    fault: {
      file: "eviction.ts",
      code: "if (isNeeded) this.#evicted.set(key, { until, isEmpty });",
      fault: "",
    },
  },
  "an owner takes nothing from hosts that are getting their replicas": {
    async check(parts) {
      const cluster = await withLeftover(parts);
      await cluster.forget();
      const { owner } = cluster;
      owner.configure({ ...owner.quorum, next: ["a#1", "b#1", "d#1"] });
      assertEquals(await cluster.call("read"), "old");
    },
    fault: {
      file: "partition.ts",
      code: "const { copies } = this.quorum;\n    // Nothing",
      fault: "const copies = this.quorum.members;\n    // Nothing",
    },
  },
  "new replicas replace later writes that nobody else has": {
    async check(parts) {
      const cluster = await withLeftover(parts);
      await cluster.move("a#1", "b#1", "d#1");
      cluster.failOver("a#1", "b#1", "d#1");
      assertEquals(await cluster.call("read"), "old");
    },
    fault: {
      file: "live_object.ts",
      code: "if (isOld && !this.replicas.isComplete) this.write();",
      fault: "",
    },
  },
  "a write also needs a majority of the replicas that are being made": {
    async check(parts) {
      const cluster = await Cluster.start(parts);
      const { owner, away } = cluster.failOver("a#1");
      await cluster.call("write", "old");
      for (const host of HOSTS.slice(1)) away.add(host);
      owner.configure({ copies: ["a#1"], next: ["a#1", "b#1", "c#1"] });
      let isDone = false;
      const written = cluster.send("write", "new").then(() => isDone = true);
      await pass(cluster.clock, TIMEOUT / 2);
      assert(!isDone);
      away.clear();
      owner.catchUp();
      await cluster.wait(written);
    },
    fault: {
      file: "quorum.ts",
      code: "(this.next === null || majorityHas(this.next, has));",
      fault: "true;",
    },
  },
  "a lease begins when the owner asks for it": {
    async check(parts) {
      const cluster = await Cluster.start(parts);
      const { owner: { quorum } } = cluster.failOver("a#1", "b#1", "c#1");
      for (const host of ["b#1", "c#1"]) cluster.delay(host, 700);
      await cluster.wait(quorum.confirm());
      assert(quorum.hasLease());
      await pass(cluster.clock, 150);
      assert(!quorum.hasLease());
    },
    fault: {
      file: "quorum.ts",
      code: "const until = asked + USABLE * lease;",
      fault: "const until = this.#context.clock.now() + USABLE * lease;",
    },
  },
};
