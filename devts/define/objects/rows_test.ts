import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { z } from "zod";
import { define, DefinedLogObject, DefinedObject, mount } from "../mod.ts";
import { HOUR } from "../tests/_shop.ts";
import { testDefined, unchecked, type World } from "../tests/_world.ts";

const cents = {
  schema: z.int(),
  migrations: [(euros: number) => Math.round(euros * 100)],
};

class Product extends DefinedLogObject.withRows({
  price: cents,
  name: z.string().trim(),
  "offer/*": cents,
  "offer/note/*": z.object({ text: z.string().default("none") }),
})<string> {
  price(): number | undefined {
    return this.store.get("price");
  }
  raise(by: number): void {
    this.log.append("raised");
    this.store.set("price", (this.price() ?? 0) + by);
  }
  /** Calls the store as a program in JavaScript can. */
  use(method: keyof Product["store"], ...args: unknown[]): unknown {
    return Reflect.apply(this.store[method], this.store, args);
  }
}
const products = define.objects("products", Product);

class Released extends KeyedObject {
  set(name: string, value: unknown): void {
    this.store.set(name, value);
  }
  get(name: string): unknown {
    return this.store.get(name);
  }
}
const released = define.use("products", objects(Released));

/** Returns a function that replaces the only server of a cluster. */
function deploysOf({ newNode }: World) {
  const storage = memoryStorage();
  let node: ReturnType<typeof newNode> | undefined;
  return async () => {
    await node?.close();
    return node = newNode(storage, "rows");
  };
}

testDefined(
  "rows are converted once or refused, through a deploy and a rollback",
  async (world) => {
    const deploy = deploysOf(world);
    let old = mount(await deploy(), { released }).released.get("tea");
    await Promise.all([
      old.set("price", 4),
      old.set("offer/!", 3),
      old.set("name", 5),
    ]);

    let tea = mount(await deploy(), { products }).products.get("tea");
    await tea.raise(1);
    const name = await tea.use("append", "offer/", 250);
    assertEquals(await tea.price(), 401);
    assertEquals(await tea.use("entries", "offer/"), [
      ["offer/!", 300],
      [name, 250],
    ]);
    await assertRejects(
      () => tea.use("list"),
      Error,
      'Cannot read "name" of Product "tea"',
    );
    await tea.use("set", "name", " Tea ");
    assertEquals(await tea.use("get", "name"), "Tea");

    old = mount(await deploy(), { released }).released.get("tea");
    assertEquals([await old.get("offer/!"), await old.get("name")], [3, "Tea"]);
    await assertRejects(() => old.get("price"), Error, "the row has version 1");
    await old.set("price", 5);
    await old.set("undeclared", 1);

    const app = mount(await deploy(), { products });
    tea = app.products.get("tea");
    assertEquals(
      [await tea.price(), await tea.use("list", "offer/")],
      [500, [
        300,
        250,
      ]],
    );
    await tea.use("clear");
    assertEquals(await tea.use("list"), []);
  },
);

testDefined(
  "steps and jobs wait while a server is too old for a row",
  async (world) => {
    class Earlier extends DefinedObject {
      price(): number | undefined {
        return this.store.get("price");
      }
    }
    const featuresOf = (Class: new () => Earlier) => {
      const products = define.objects("products", Class);
      const tea = products.at("tea");
      return {
        products,
        flow: define.workflow("flow", (step) => step.call("ask", tea).price()),
        looks: define.jobs("looks", (_: void, { read }) => read(tea).price(), {
          attempts: 1,
        }),
      };
    };
    const deploy = deploysOf(world);
    await mount(await deploy(), { products }).products.get("tea").raise(450);
    let app = mount(await deploy(), featuresOf(Earlier));
    const [run, job] = [await app.flow.start(), await app.looks.add()];
    await world.clock.advance(30_000);
    assert(world.warnings.some((line) => line.includes("all its migrations")));
    app = mount(await deploy(), featuresOf(Product));
    await world.clock.advance(HOUR);
    assertEquals(
      [await app.flow.result(run), await app.looks.result(job)],
      [450, 450],
    );
  },
);

testDefined(
  "the store refuses undeclared rows, wrong values and unknown options",
  async ({ newNode }) => {
    const tea = mount(newNode(), { products }).products.get("tea");
    for (
      const method of [
        "get",
        "set",
        "delete",
        "append",
        "list",
        "entries",
      ] as const
    ) {
      await assertRejects(
        () => tea.use(method, "ofer/", {}),
        Error,
        "does not declare it",
      );
    }
    await assertRejects(() => tea.raise(0.5), Error, 'Cannot store "price"');
    await assertRejects(
      () => tea.use("append", "offer/", "1"),
      Error,
      "Cannot store",
    );
    await assertRejects(
      () => tea.use("list", "offer/", { limit: 1 }),
      Error,
      "no option `limit`",
    );
    await tea.use("append", "offer/note/", {});
    assertEquals(await tea.use("list"), [{ text: "none" }]);
  },
);

Deno.test("withRows refuses a malformed declaration", () => {
  const refused = (rows: object, text: string) =>
    assertThrows(
      () => DefinedObject.withRows({ ...unchecked(rows) }),
      TypeError,
      text,
    );
  refused({ a: 5 }, "pass a Standard Schema");
  refused({ "a/*/b": z.int() }, "only at the end");
  refused({ a: { schema: z.int(), migration: [] } }, "write `migrations`");
  refused(
    { a: { schema: z.int(), migrations: () => 1 } },
    "array of functions",
  );
  class Base extends DefinedObject {}
  assertThrows(
    () => Base.withRows({}),
    TypeError,
    "write DefinedObject.withRows",
  );
});

testDefined(
  "data that looks like a version is returned unchanged",
  async ({ newNode }) => {
    const tea = mount(newNode(), { released }).released.get("tea");
    for (const parts of [1, [0, "a"], [1, "a", null], [1, "a", undefined]]) {
      const value = { "\uFFFFdevts/version": parts };
      await tea.set("row", value);
      assertEquals(await tea.get("row"), value);
    }
  },
);

testDefined(
  "a step waits at a stored row that the class does not declare",
  async (world) => {
    const deploy = deploysOf(world);
    await mount(await deploy(), { released }).released.get("tea").set("new", 1);
    const flow = define.workflow(
      "flow",
      (step) => step.call("list", products.at("tea")).use("list"),
    );
    const app = mount(await deploy(), { products, flow });
    const id = await app.flow.start();
    await world.clock.advance(5_000);
    assert(world.warnings.join().includes("the row is stored, but"));
    await app.products.get("tea").use("delete", "new");
    await world.clock.advance(HOUR);
    assertEquals(await app.flow.result(id), []);
  },
);

testDefined(
  "labels derive from migrated rows, and follow the undo of a method",
  async (world) => {
    const deploy = deploysOf(world);
    const before = await deploy();
    const old = mount(before, { released });
    await before.start();
    await old.released.get("tea").set("price", 2.5);
    const labelled = define.objects("products", Product, {
      labels: (store, key) => ({ price: store.get("price"), initial: key[0] }),
    });
    const node = await deploy();
    const { labelled: all } = mount(node, { labelled });
    await node.start();
    assertEquals(await all.count({ price: 250, initial: "t" }), 1);
    await all.get("tea").raise(1);
    await assertRejects(() => all.get("tea").raise(0.5));
    assertEquals(
      (await all.find({ initial: "t" })).items[0]?.labels.price,
      251,
    );
    await all.get("tea").use("clear");
    assertEquals(await all.count({ initial: "t" }), 0);
  },
);

testDefined(
  "the log names a stored row that the class no longer declares",
  async (world) => {
    const deploy = deploysOf(world);
    await mount(await deploy(), { products }).products.get("tea").raise(1);
    await mount(await deploy(), { released }).released.get("old").set(
      "cost",
      1,
    );
    const app = mount(await deploy(), { products });
    await app.products.get("tea").price();
    assertEquals(world.warnings, []);
    await app.products.get("old").price();
    assert(world.warnings.join().includes('"old" has the stored row "cost"'));
  },
);

testDefined(
  "a new migration corrects the labels of the few objects that it changes",
  async (world) => {
    const deploy = deploysOf(world);
    const start = async (...migrations: ((old: string) => string)[]) => {
      const rows = { state: { schema: z.string(), migrations } };
      class Order extends DefinedObject.withRows(rows) {
        save(state: string, length: number): void {
          this.store.set("state", state.padEnd(length));
        }
      }
      const orders = define.objects("orders", Order, {
        labels: (store) => ({ state: store.get("state")?.trim() }),
      });
      const node = await deploy();
      const app = mount(node, { orders });
      await node.start();
      return app.orders;
    };
    // The sample of a new owner skips such long objects.
    await (await start()).get("a").save("hold", 70_000);
    const orders = await start((old) => old.replace("hold", "review"));
    assertEquals(await orders.count({ state: "review" }), 1);
    assertEquals(world.warnings, []);
  },
);
