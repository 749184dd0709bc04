import { define, DefinedLogObject, DefinedObject, mount } from "../mod.ts";
import { TRACER, type Tracer } from "@devts/node/internal";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { eventually, pass, passFor } from "../../../node/tests/_support.ts";
import { virtualWorld } from "../../../node/tests/_world.ts";
import { client } from "../../client/mod.ts";
import { gateway } from "../../gateway/mod.ts";
import { sessions } from "../../sessions/mod.ts";
import { HOUR, shop } from "../tests/_shop.ts";
import { testDefined, unchecked } from "../tests/_world.ts";

class Book extends DefinedLogObject<number, unknown, number> {
  #sum = this.store.get<number>("sum") ?? 0;
  add(n: number): void {
    this.store.set("sum", this.#sum += n);
    this.log.append(n);
    this.emit(n);
    this.setAlarm(Date.now() + Math.abs(n) * HOUR);
    this.publish(shop.mails, `${n}`);
    if (n < 0) throw new Error("negative");
  }
  state(): number[] {
    return [this.#sum, this.log.end, ((this.alarm ?? 0) - Date.now()) / HOUR];
  }
  override onAlarm(): void {
    this.add(-9);
  }
}
class Account extends Book {
  async addLater(n: number): Promise<void> {
    await Promise.resolve();
    this.add(n);
    this.add(-5);
  }
  async addAndWait(n: number): Promise<void> {
    this.add(1);
    if (n < 0) throw new Error("negative");
    await Promise.resolve();
  }
  tryBoth(): void {
    this.add(1);
    assertThrows(() => this.add(-5));
  }
}
const accounts = define.objects("accounts", Account, { doneOnReturn: true });

testDefined(
  "a throw undoes all that an inherited method or an alarm has done",
  async ({ start, clock, warnings }) => {
    const { app, sent } = await start({ accounts });
    const events: number[] = [];
    using _ = app.accounts.watch("a", {
      start() {},
      event: (n) => events.push(n),
    });
    await clock.advance(0);
    const account = app.accounts.get("a");
    await account.add(1);
    await assertRejects(() => account.add(-5), Error, "negative");
    assertEquals(await account.state(), [1, 1, 1]);
    assert(!warnings.join().includes("threw after a change"));
    await clock.advance(HOUR);
    assert(warnings.join().includes('onAlarm of Account "a" failed'));
    await account.add(2);
    await clock.advance(0);
    assertEquals(
      [await account.state(), events, sent],
      [[3, 2, 2], [1, 2], ["1", "2"]],
    );
  },
);

testDefined(
  "a call through `this` is a transaction, and an async caller keeps its other changes with a warning",
  async ({ start, warnings }) => {
    const { app } = await start({ accounts });
    await assertRejects(
      () => app.accounts.get("a").addLater(1),
      Error,
      "negative",
    );
    assertEquals(await app.accounts.get("a").state(), [1, 1, 1]);
    await app.accounts.get("b").tryBoth();
    assertEquals(await app.accounts.get("b").state(), [1, 1, 1]);
    assert(warnings.join().includes("threw after a change"));
  },
);

testDefined(
  "an async method that throws before its first await leaves no items, and no fields for the next call",
  async ({ start, clock }) => {
    const { app, sent } = await start({ accounts });
    const account = app.accounts.get("a");
    const [, state] = await Promise.all([
      assertRejects(() => account.addAndWait(-1), Error, "negative"),
      account.state(),
    ]);
    await clock.advance(0);
    assertEquals([state.slice(0, 2), sent], [[0, 0], []]);
  },
);

testDefined("a method can be passed as a callback", async ({ start }) => {
  class Cart extends DefinedObject {
    format(item: number): string {
      return `#${item}`;
    }
    show(): string[] {
      return [1, 2].map(this.format);
    }
  }
  const { app } = await start({ carts: define.objects("carts", Cart) });
  assertEquals(await app.carts.get("a").show(), ["#1", "#2"]);
});

testDefined(
  "a throw undoes onIdle, and the eviction aborts the signal",
  async ({ start }) => {
    let signal: AbortSignal | undefined;
    class Page extends DefinedObject {
      rows(): unknown[] {
        signal = this.signal;
        return this.store.list();
      }
      override onIdle(): void {
        this.store.set("half", 1);
        throw new Error("a bug");
      }
    }
    const { app } = await start({
      pages: define.objects("pages", Page, { idle: 1 }),
    });
    await app.pages.get("a").rows();
    await eventually(() => signal?.aborted === true);
    assertEquals(await app.pages.get("a").rows(), []);
  },
);

testDefined(
  "a step.call is undone if its result cannot be sent",
  async ({ start }) => {
    class Report extends DefinedObject {
      count(): number {
        return this.store.get("count") ?? 0;
      }
      print(): string {
        this.store.set("count", 1);
        return "x".repeat(2_000_000);
      }
    }
    const reports = define.objects("reports", Report);
    const flow = define.workflow(
      "flow",
      (step) => step.call("print", reports.at("a")).print(),
    );
    const { app } = await start({ reports, flow });
    const id = await app.flow.start();
    await assertRejects(() => app.flow.result(id), Error, "print() of Report");
    assertEquals(await app.reports.get("a").count(), 0);
  },
);

testDefined(
  "a test clock leaves a session the exact expiry in its field",
  async ({ clock, start }) => {
    const { app } = await start({ all: define.use("all", sessions()) });
    await app.all.create("7f3a", { user: "ada" }, HOUR);
    await clock.advance(HOUR);
    assertEquals(await app.all.get("7f3a"), null);
  },
);

testDefined(
  "a test clock reveals state in a field, unless the class has onIdle",
  async ({ start, newNode }) => {
    class Count extends DefinedObject {
      #n = 0;
      next(): number {
        return ++this.#n;
      }
    }
    class Saved extends Count {
      override onIdle(): void {}
    }
    class Plain extends KeyedObject {
      #n = 0;
      next(): number {
        return ++this.#n;
      }
    }
    const node = newNode();
    const plain = node.use("plain", objects(Plain));
    const { app } = await start(
      {
        counts: define.objects("counts", Count),
        saved: define.objects("saved", Saved),
      },
      0,
      node,
    );
    const next = () =>
      Promise.all(
        [app.counts, app.saved, plain].map((all) => all.get("a").next()),
      );
    assertEquals([await next(), await next()], [[1, 1, 1], [1, 2, 1]]);
  },
);

testDefined(
  "publish without a method fails its own method, and no other",
  async ({ start }) => {
    const amount = Promise.withResolvers<number>();
    class Sender extends DefinedObject {
      forget(): void {
        this.store.set("sent", true);
        this.publish(accounts.at("a"));
      }
      async forgetLater(): Promise<void> {
        await Promise.resolve();
        this.publish(accounts.at("a"));
      }
      async send(): Promise<void> {
        this.publish(accounts.at("a")).add(await amount.promise);
      }
      rows(): unknown[] {
        return this.store.list();
      }
    }
    const { app } = await start({
      accounts,
      senders: define.objects("senders", Sender),
    });
    const sender = app.senders.get("s");
    await assertRejects(() => sender.forget(), Error, "no method was called");
    await assertRejects(
      () => sender.forgetLater(),
      Error,
      "no method was called",
    );
    const sending = sender.send();
    assertEquals(await sender.rows(), []);
    amount.resolve(1);
    await sending;
  },
);

testDefined(
  "mistakes in a class and unknown options throw",
  async ({ start }) => {
    const refused = (Class: unknown, text: string, options = {}) =>
      assertThrows(
        () => Reflect.apply(define.objects, define, ["x", Class, options]),
        Error,
        text,
      );
    for (const name of ["env", "direct", "publish", "then", "key", "log"]) {
      class Base extends Book {
        [name](): void {}
      }
      refused(
        class extends Base {},
        `\`${name}\` is reserved; rename that member of Base`,
      );
    }
    refused(class Old extends KeyedObject {}, "Old extends DefinedObject");
    refused(
      class extends Book {
        override async onWatch() {}
      },
      "not be async",
    );
    refused(
      class extends Book {
        constructor(_: number) {
          super();
        }
      },
      "this.env",
    );
    refused(Book, "write `idle`", { idel: 5 });
    refused(Book, "must be 1 to 7", { copies: 0 });
    assertThrows(() => objects(Book), TypeError, "pass it to define.objects()");

    const { app } = await start({
      accounts,
      arrows: define.objects(
        "arrows",
        class extends Book {
          total = () => 1;
        },
      ),
      fields: define.objects(
        "fields",
        class extends Book {
          override env = 1;
        },
      ),
    });
    await assertRejects(
      () => app.arrows.get("a").state(),
      Error,
      "write `total() { … }`",
    );
    await assertRejects(
      () => app.fields.get("a").state(),
      Error,
      "`env` is reserved",
    );
    const [options, text] = [unchecked({ limit: 1 }), "no option `limit`"];
    assertThrows(() => app.accounts.get("a", options), TypeError, text);
    assertThrows(() => app.accounts.keys(options), TypeError, text);
    assertThrows(() => app.accounts.read("a", options), TypeError, text);
    await assertRejects(
      () => app.accounts.delivered("a", options),
      TypeError,
      text,
    );
  },
);

testDefined(
  "the gateway and its client take the handle, and offer only the listed methods",
  async ({ start }) => {
    const { app } = await start({ accounts });
    const handler = gateway({
      authorize: () => "ada",
      objects: {
        accounts: {
          objects: app.accounts,
          read: () => true,
          watch: () => true,
          methods: {
            add: (account) => account.add(1).then(() => account.state()),
          },
        },
      },
    });
    const fetch = (url: string, init: RequestInit) =>
      handler(new Request(url, init));
    const api = client<typeof handler>("http://app.test", { fetch });
    const state: number[] = await api.accounts("a").add();
    assertEquals(state, [1, 1, 1]);
    const entries: AsyncIterator<{ data: number }> = api.accounts.read("a");
    assertEquals((await entries.next()).value.data, 1);
    await entries.return?.();
    const statuses = ["add", "state", "devts read state"].map(
      async (method) => {
        const headers = { "content-type": "application/json" };
        const url = `http://app.test/objects/accounts/a/${method}`;
        return (await fetch(url, { method: "POST", headers, body: "[]" }))
          .status;
      },
    );
    assertEquals(await Promise.all(statuses), [200, 404, 404]);
  },
);

Deno.test("an owner without definitions serves read, and a method that it lacks costs no attempt", async () => {
  await using world = virtualWorld();
  const spans = new Set<string>();
  const tracer: Tracer = {
    inject: () => "trace",
    start: (_, __, work) => work(),
    resume: (_, name, work) => (spans.add(name), work()),
  };
  class Old extends KeyedObject {
    add(): void {
      this.store.set("sum", 1);
    }
    state(): number[] {
      return this.store.list();
    }
  }
  class New extends Book {
    peek(): void {}
  }
  const middleware = [{
    [TRACER]: tracer,
    handle: (_: unknown, next: () => unknown) => next(),
  }];
  const { node: owner } = world.add("owner", { middleware });
  const { node, log } = world.add("worker", { middleware });
  owner.use(
    "books",
    objects(Old, { voters: ["owner"], storage: memoryStorage() }),
  );
  const books = define.objects("books", New, {
    voters: ["owner"],
  });
  const seen: unknown[] = [];
  const looks = define.jobs("looks", async (_: void, { read }) => {
    await assertRejects(
      () => read(books.at("a")).add(1),
      Error,
      'Cannot read add() of Old "a"',
    );
    seen.push(await read(books.at("a")).state());
    await read(books.at("a")).peek();
  }, {
    attempts: 1,
    runTimeout: 1_000,
    voters: ["worker"],
    storage: memoryStorage(),
  });
  const app = mount(node, { books, looks });
  await passFor(world.clock, owner.start({ listen: "memory://owner" }));
  await passFor(
    world.clock,
    node.start({ listen: "memory://worker", join: "memory://owner" }),
  );
  await passFor(world.clock, app.looks.add());
  await pass(world.clock, 15_000);
  assertEquals(seen, [[], []]);
  assert(spans.has("Old.state"));
  assert(
    log.of("warn").some((line) =>
      line.includes("peek() of New wait for a deploy")
    ),
  );
});

testDefined(
  "a class with onIdle loses its fields only if a change is undone, with a warning",
  async ({ start, warnings }) => {
    class Page extends Book {
      #views = 0;
      view(): number {
        return ++this.#views;
      }
      refuse(): void {
        throw new Error("wrong input");
      }
      override onIdle(): void {}
    }
    const { app } = await start({ pages: define.objects("pages", Page) });
    const page = app.pages.get("a");
    await page.view();
    await assertRejects(() => page.refuse());
    assertEquals(await page.view(), 2);
    await assertRejects(() => page.add(-1));
    assertEquals(await page.view(), 1);
    assert(warnings.join().includes("loses its fields without onIdle"));
  },
);
