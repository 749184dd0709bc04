import {
  assert,
  assertEquals,
  assertMatch,
  assertStringIncludes,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryRegisters } from "@devts/node/coordination";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { z } from "zod";
import { define, DefinedObject, mount } from "../define/mod.ts";
import { jobs } from "../jobs/mod.ts";
import { rateLimit } from "../rate_limit/mod.ts";
import { sessions } from "../sessions/mod.ts";
import { type Result, run } from "./_run.ts";

const SESSION = "7f3a-the-rest-is-secret";

class Cart extends KeyedObject {
  add(item: string, count: number): { item: string; at: Date } {
    if (!(count > 0)) throw new RangeError("the count must be above 0");
    this.store.set(item, { count });
    this.setAlarm(Date.UTC(2100, 0, 1));
    return { item, at: new Date(0) };
  }
  fill(): void {
    for (let n = 0; n < 3; n++) {
      this.store.set(`${n || ""}`, "x".repeat(200_000));
    }
  }
  override onAlarm(): void {}
}

Deno.test("`objects keys`, `show` and `call`", async (test) => {
  await using node = createNode({
    cluster: "shop",
    storage: memoryStorage(),
    logLevel: "none",
  });
  const carts = node.use("carts", objects(Cart));
  const logins = node.use("logins", sessions());
  node.use("mails", jobs());
  // Its counts are no feature to tools.
  node.use(
    "limit",
    rateLimit({ limit: 1, window: 60_000, registers: memoryRegisters() }),
  );
  const address = await node.listen("tcp://127.0.0.1:0");
  await Promise.all([
    carts.get("ada").add("tea", 2),
    carts.get("ada").add("\x1b[2Jmilk", 1),
    carts.get("big").fill(),
    logins.create(SESSION, { user: "grace" }, 3_600_000),
  ]);
  const cli = (...args: string[]): Promise<Result> =>
    run("objects", ...args, "--join", address, "--cluster", "shop");
  const json = async (...args: string[]): Promise<unknown> =>
    JSON.parse((await cli(...args, "--json")).out);

  await test.step("lists features and keys", async () => {
    const [features, all, some, few] = await Promise.all([
      json("keys"),
      json("keys", "carts"),
      cli("keys", "carts", "a"),
      cli("keys", "carts", "--count", "1"),
    ]);
    assertEquals(
      [features, all, some.out],
      [["carts", "logins/all", "mails/jobs"], ["ada", "big"], "ada\n"],
    );
    assertStringIncludes(few.errors, "more than 1 keys");
  });

  await test.step("shows the value and the version of a row with migrations", async () => {
    const price = {
      schema: z.int(),
      migrations: [(euros: number) => euros * 100],
    };
    class Product extends DefinedObject.withRows({ price }) {
      setPrice(cents: number): void {
        this.store.set("price", cents);
      }
    }
    const app = mount(node, { products: define.objects("products", Product) });
    await app.products.get("tea").setPrice(400);
    assertMatch(
      (await cli("show", "products", "tea")).out,
      /^row +version +value\nprice +1 +400\n$/,
    );
  });

  await test.step("shows rows, in pages if they are large", async () => {
    const [text, first, big] = await Promise.all([
      cli("show", "carts", "ada"),
      json("show", "carts", "ada", "--count", "1"),
      json("show", "carts", "big"),
    ]);
    assertMatch(
      text.out,
      /^Alarm: 2100-01-01.*\nrow +value\n.*milk +\{"count":1\}\ntea +\{"count":2\}\n$/,
    );
    assert(!text.out.includes("\x1b"));
    assertEquals(first, {
      key: "ada",
      alarm: Date.UTC(2100, 0, 1),
      rows: [{ name: "\x1b[2Jmilk", value: { count: 1 } }],
    });
    const rows = ["", "1", "2"].map((name) => ({
      name,
      value: "x".repeat(200_000),
    }));
    assertEquals(big, { key: "big", alarm: null, rows });
  });

  await test.step("calls a method", async () => {
    assertMatch(
      (await cli("call", "carts", "bob", "add", "tea", "3")).out,
      /^\{"item":"tea","at":\{"__Date__":0\}\}\n$/,
    );
    assertStringIncludes(
      (await cli("show", "carts", "bob")).out,
      '{"count":3}',
    );
  });

  await test.step("hides the ids and contents of sessions", async () => {
    const [keys, ...shown] = await Promise.all([
      cli("keys", "logins"),
      cli("show", "logins", SESSION),
      cli("show", "logins", SESSION, "--json"),
    ]);
    assertEquals(keys.out, "7f3a…\n");
    for (const { out } of shown) {
      assert(out.includes("(hidden)") && !/grace|secret/.test(out), out);
    }
  });

  await test.step("names the cause of a failure", async () => {
    const failures: readonly (readonly [args: string[], error: string])[] = [
      [["keys", "cart"], "did you mean carts?"],
      [["keys", "logins", "7f3a-"], "cannot be searched"],
      [["show", "carts", "nobody"], "has no data"],
      [["show", "carts", "k".repeat(70_000)], "1 to 1024 characters"],
      [["call", "carts", "ada", "ad"], "did you mean add?"],
      [["call", "carts", "ada", "onAlarm"], "has no method"],
      [
        ["call", "carts", "ada", "add", "tea", "0"],
        "the count must be above 0",
      ],
      [["call", "logins", SESSION, "read"], "is built in"],
      [["call", "mails", "queue", "add"], "is built in"],
    ];
    await Promise.all(failures.map(async ([args, error]) => {
      const { code, errors } = await cli(...args);
      assertEquals(code, 1);
      assertStringIncludes(errors, error);
    }));
  });
});
