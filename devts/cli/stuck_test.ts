import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, type Objects, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { type Result, run } from "./_run.ts";

Deno.test("`stuck list`, `retry` and `discard`", async () => {
  const storage = memoryStorage();
  await using node = createNode({ cluster: "bank", storage, logLevel: "none" });
  class Account extends KeyedObject {
    pay(...amounts: number[]): void {
      for (const n of amounts) this.publish(accounts.get("bob"), "deposit", n);
    }
    deposit(amount: number): void {
      if (amount === 13) throw new Error("\x1b[2Junlucky");
      this.store.append("entry/", amount);
    }
    entries(): number[] {
      return this.store.list("entry/");
    }
  }
  const accounts: Objects<Account> = node.use("accounts", objects(Account));
  const address = await node.listen("tcp://127.0.0.1:0");
  const cli = (...args: string[]): Promise<Result> =>
    run("stuck", ...args, "--join", address, "--cluster", "bank");
  await accounts.get("ada").pay(1, 13, 2);
  await assertRejects(() => accounts.delivered("ada"), Error, "unlucky");
  const [{ out }, retried, unknown] = await Promise.all([
    cli("list"),
    cli("retry"),
    cli("discard", "other"),
  ]);
  assertMatch(out, /from +"ada" of "accounts"\nto +"bob" of "accounts"/);
  assertMatch(out, /error +deposit\(\) of Account "bob" threw: .*unlucky/);
  assertEquals(out.includes("\x1b"), false);
  assertMatch(retried.out, /sent again: 1/);
  assertMatch(unknown.errors, /no item "other" is stuck/);
  await cli("discard", /id +(\S+)/.exec(out)?.[1] ?? "");
  await accounts.delivered("ada");
  assertEquals(await accounts.get("bob").entries(), [1, 2]);
  assertEquals((await cli("list")).out.trim(), "Nothing is stuck");
  const { stuckItems, droppedItems } = accounts.counters;
  assertEquals([stuckItems, droppedItems], [0, 1]);
});
