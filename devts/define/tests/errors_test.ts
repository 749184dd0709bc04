import { KeyedObject, objects } from "@devts/node/objects";
import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { DefinedObject, PermanentError } from "../mod.ts";
import { define, HOUR } from "./_shop.ts";
import { testDefined } from "./_world.ts";

class SoldOut extends Error {
  readonly item = "tea";
  readonly #left = 2;
  get left(): number {
    return this.#left;
  }
  get broken(): string {
    throw new Error("no value");
  }
  get status(): number {
    throw new Error("no response");
  }
  advice(): string {
    return `order ${this.left} ${this.item}`;
  }
}
/** Its errors have the name of its base class. */
class Declined extends PermanentError {}
const CLASSES = {
  SoldOut,
  Declined,
  subclass: class Discontinued extends SoldOut {},
  namesake: class SoldOut extends Error {},
  undeclared: class Closed extends Error {},
};
type Kind = keyof typeof CLASSES;

function fail(kind: Kind): void {
  throw new CLASSES[kind]("no");
}

const errors = define.errors({ SoldOut, Declined });
const things = define.objects(
  "things",
  class Thing extends DefinedObject {
    fail(kind: Kind): void {
      fail(kind);
    }
  },
);
const job = define.jobs("job", fail, { attempts: 1 });
const child = define.workflow(
  "child",
  (step, kind: Kind) => step.call("fail", things.at("x")).fail(kind),
);
const features = { things, job, child, errors };

testDefined(
  "a caller gets the declared class of an error, with its fields and methods",
  async ({ start }) => {
    const { app } = await start(features);
    const error = await assertRejects(
      () => app.things.get("x").fail("SoldOut"),
      SoldOut,
      "no",
    );
    assertEquals(error.advice(), "order 2 tea");
    for (
      const result of [
        async () => app.job.result(await app.job.add("Declined")),
        async () => app.child.result(await app.child.start("Declined")),
      ]
    ) assertInstanceOf((await assertRejects(result, Error)).cause, Declined);
  },
);

for (
  const [kind, expected] of [
    ["SoldOut", "SoldOut"],
    ["Declined", "Declined"],
    ["subclass", "SoldOut"],
    ["namesake", "Error"],
  ] as const
) {
  testDefined(
    `a run gets the error "${kind}" as ${expected} from each kind of step, also in a replay`,
    async ({ clock, start }) => {
      const nameOf = (error: unknown): unknown => error?.constructor.name;
      const flow = define.workflow("flow", async (step) => {
        const names = await Promise.all([
          step.call("method", things.at("x")).fail(kind).catch(nameOf),
          step.call("job", job, kind).catch(nameOf),
          step.call("child", child, kind).catch(nameOf),
          step.do("own", () => fail(kind)).catch(nameOf),
          step.do("read", ({ read }) => read(things.at("x")).fail(kind)).catch(
            nameOf,
          ),
          step.do("value", (): Error => new CLASSES[kind]("no")).then(nameOf),
          step.do("cause", () => {
            throw new Error("outer", { cause: new CLASSES[kind]("no") });
          }).catch(({ cause }: Error) => nameOf(cause)),
        ]);
        const first = await step.do("first", () => names);
        await step.sleep("pause", HOUR);
        return [...first, ...names];
      }, { attempts: 1 });
      const { app } = await start({ ...features, flow });
      const id = await app.flow.start();
      await clock.advance(2 * HOUR);
      assertEquals(await app.flow.result(id), Array(14).fill(expected));
      assert(app.flow.counters.replays > 0);
    },
  );
}

testDefined(
  "the log names an error class that is not declared, once",
  async ({ start, warnings }) => {
    const { app } = await start(features);
    for (const kind of ["undeclared", "undeclared", "SoldOut"] as const) {
      await assertRejects(() => app.things.get("x").fail(kind));
    }
    assertEquals(warnings.length, 1);
    assertStringIncludes(
      warnings.join(),
      '"Closed" has arrived without its class',
    );
  },
);

testDefined(
  "declared errors reach the features of define.use, but not those of node.use, or other nodes",
  async ({ start, newNode }) => {
    class Plain extends KeyedObject {
      fail(kind: Kind): void {
        fail(kind);
      }
    }
    const used = define.use("used", objects(Plain));
    const node = newNode();
    const plain = node.use("plain", objects(Plain));
    const a = await start({ errors, used }, 0, node);
    const b = await start({ things });
    await assertRejects(() => a.app.used.get("x").fail("SoldOut"), SoldOut);
    for (const object of [plain.get("x"), b.app.things.get("x")]) {
      const error = await assertRejects(() => object.fail("SoldOut"), Error);
      assertEquals(error.name, "SoldOut");
      assertEquals(error.constructor, Error);
    }
  },
);

/** Evaluates a module once more, as a bundler or a reload does. */
function load() {
  class Refused extends Error {}
  class Full extends Refused {}
  class Late extends Error {}
  class Fuller extends Full {}
  const rooms = define.objects(
    "rooms",
    class Room extends DefinedObject {
      enter(): void {
        throw new Full();
      }
    },
  );
  const errors = define.errors({ Refused, Full, Late }, { matchByKey: true });
  return { Refused, Full, Late, Fuller, rooms, errors };
}

testDefined(
  "another copy of a declared class recognizes its errors, and those of its subclasses",
  async ({ start }) => {
    const [route, page] = [load(), load()];
    const { app } = await start(route);
    const error = await assertRejects(() => app.rooms.get("x").enter());
    const { Refused, Full, Late, Fuller } = page;
    assertEquals(
      [Refused, Full, Late, Fuller].map((Class) => error instanceof Class),
      [true, true, false, false],
    );
    const others: unknown[] = [null, "Full", new Error(), new route.Full()];
    assertEquals(others.filter((one) => one instanceof Full), []);
    assertInstanceOf(new Fuller(), Refused);
  },
);

testDefined(
  "classes with one key stay apart while both are mounted",
  async ({ start, newNode }) => {
    const [first, second, node] = [load(), load(), newNode()];
    await start(first, 0, node);
    const { app } = await start(second);
    const error = await assertRejects(() => app.rooms.get("x").enter());
    assertEquals(error instanceof first.Full, false);
    // An application mounts the copy of its next request after a failed start.
    await node.close();
    assertInstanceOf(error, first.Full);
  },
);

Deno.test("define.errors() accepts a frozen class, and keeps a class's own rule for instanceof", () => {
  class Frozen extends Error {}
  class Coded extends Error {
    static override [Symbol.hasInstance](value: unknown): boolean {
      return value === "coded";
    }
  }
  Object.freeze(Frozen);
  define.errors({ Frozen, Coded });
  assertInstanceOf(new Frozen(), Frozen);
  assertInstanceOf("coded", Coded);
});

Deno.test("define.errors() refuses what it could not recognize", () => {
  for (const options of ['{"matchByKey":"yes"}', '{"matchByName":true}']) {
    assertThrows(
      () => define.errors({ SoldOut }, JSON.parse(options)),
      TypeError,
      "matchBy",
    );
  }
  assertThrows(() => define.errors([SoldOut]), TypeError, "pass an object");
  assertThrows(
    () => define.errors({ TimeoutError: SoldOut }),
    TypeError,
    "choose another key",
  );
  // @ts-expect-error: a mistake in JavaScript
  assertThrows(() => define.errors({ Map }), TypeError, "extends Error");
});

Deno.test("define.errors works as a callback", () => {
  class Late extends Error {}
  assertEquals([{ Late }].map(define.errors).length, 1);
});
