/** What becomes of the results and errors of steps and jobs. `tests/features/libraries_test.ts` has those of real libraries. */
import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { Buffer } from "node:buffer";
import { Readable, Writable } from "node:stream";
import { propertiesOf } from "@devts/node/internal";
import { msgpackr } from "@devts/protocol/msgpackr";
import type { Node } from "@devts/devts";
import { Log } from "../../../node/tests/_support.ts";
import { type Jobs, jobs } from "../../jobs/mod.ts";
import { type Step, type Workflow, workflow } from "../../workflows/mod.ts";
import { passed } from "./_passage.ts";

class Decimal {
  toJSON(): string {
    return "9.90";
  }
}

/** Returns the enumerable fields of a value. */
function fieldsOf(value: unknown): object {
  return { ...propertiesOf(value) };
}

function assertOmitted(value: unknown, name: string): void {
  assertThrows(() => propertiesOf(value)[name], TypeError, `"${name}"`);
}

Deno.test("data stays exact, with buffers, and undefined in arrays", async () => {
  const value = {
    at: new Date(5),
    big: 5n,
    bytes: Uint8Array.of(1),
    files: new Map([["a/b", [Buffer.from("a"), undefined]]]),
    floats: Float32Array.of(0.5),
    tags: new Set([Buffer.from("b")]),
    other: { "devts:mark": "no error" },
  };
  for (const one of [value, Buffer.alloc(70_000, 1), [undefined], null]) {
    assertEquals(await passed(() => one), [one, one, one]);
  }
});

Deno.test("an instance becomes its toJSON(), and what that hides fails when it is read", async () => {
  class User {
    password = "secret";
    toJSON(): object {
      return { price: new Decimal(), site: new URL("http://a.test/") };
    }
  }
  for (const users of await passed(() => [new User(), new User()])) {
    assert(Array.isArray(users) && users.length === 2);
    for (const user of users) {
      assertEquals(fieldsOf(user), { price: "9.90", site: "http://a.test/" });
      assertOmitted(user, "password");
      user.password = "new";
      assertEquals(user.password, "new");
    }
  }
});

Deno.test("another instance keeps its fields and getters, but no internals", async () => {
  class Answer {
    parts = ["a", "b"];
    _id = new Decimal();
    _client = { key: "secret" };
    onEnd = (): void => {};
    get text(): string {
      return this.parts.join("");
    }
    get output(): never {
      throw new Error("There is none");
    }
    get later(): Promise<never> {
      return Promise.reject(new Error("Nobody awaits it"));
    }
    get copy(): Answer {
      return new Answer();
    }
  }
  for (const answer of await passed(() => new Answer())) {
    assertEquals(fieldsOf(answer), {
      parts: ["a", "b"],
      _id: "9.90",
      text: "ab",
    });
    for (const name of ["_client", "onEnd", "output", "later", "copy"]) {
      assertOmitted(answer, name);
    }
    // A run may return the result of its step.
    assertOmitted((await passed(() => answer))[2], "output");
  }
});

Deno.test("getters are left out if the result would be too long with them", async () => {
  class Long {
    text = "x".repeat(600_000);
    get same(): string {
      return this.text;
    }
  }
  for (const long of await passed(() => new Long())) {
    assertEquals(Object.keys(fieldsOf(long)), ["text"]);
    assertOmitted(long, "same");
  }
});

Deno.test("many buffers fit if their bytes do", async () => {
  const rows = Array.from(
    { length: 900 },
    () => ({ ["x".repeat(600)]: Buffer.of(1) }),
  );
  assertEquals(await passed(() => rows), [rows, rows, rows]);
});

Deno.test("an array keeps its further properties, except hidden objects", async () => {
  const rows = Object.defineProperties([{ id: 1 }], {
    count: { value: 0 },
    state: { value: { secret: 7 } },
  });
  for (const copy of await passed(() => rows)) {
    assert(Array.isArray(copy));
    assertEquals([[...copy], propertiesOf(copy).count], [[{ id: 1 }], 0]);
    assertOmitted(copy, "state");
  }
});

Deno.test("the input of a match is not stored if it is long", async () => {
  const page = `<b>${"x".repeat(2_000_000)}`;
  for (const match of await passed(() => page.match(/<(.)>/))) {
    assert(Array.isArray(match));
    assertEquals([...match, propertiesOf(match).index], ["<b>", "b", 0]);
    assertOmitted(match, "input");
  }
});

Deno.test("plain data fits without its hidden properties, if it is too long with them", async () => {
  // Each match has the whole input.
  const matches = [..."x".repeat(1_000).matchAll(/./g)];
  const rows = Array.from(
    { length: 900 },
    (_, id) => Object.defineProperty({ id }, "x".repeat(1_200), { value: [] }),
  );
  for (const value of [matches, rows]) {
    for (const copy of await passed(() => value)) {
      assertEquals(JSON.stringify(copy), JSON.stringify(value));
    }
  }
});

Deno.test("what a plain object hides is neither read nor stored, except the id of a request", async () => {
  let reads = 0;
  const options = Object.defineProperties(
    { user: "ada" },
    {
      password: { value: "secret" },
      token: { get: () => ++reads },
      _request_id: { value: "req_1" },
    },
  );
  const logger = new Log();
  for (const copy of await passed(() => options, { logger })) {
    assertEquals(propertiesOf(copy)._request_id, "req_1");
    assertEquals(propertiesOf(copy).password, undefined);
  }
  assertEquals(
    logger.of("warn").filter((line) =>
      line.includes('undefined for "password"')
    ).length,
    3,
  );
  assertEquals(reads, 0);
});

Deno.test("a class that the codec knows is not converted", async () => {
  const { encode, decode } = msgpackr();
  const codec = {
    name: "urls",
    encode: (value: unknown) =>
      encode(value instanceof URL ? { url: value.href } : value),
    decode(bytes: Uint8Array): unknown {
      const value = decode(bytes);
      const { url } = propertiesOf(value);
      return typeof url === "string" ? new URL(url) : value;
    },
  };
  for (const url of await passed(() => new URL("http://a.test"), { codec })) {
    assertInstanceOf(url, URL);
  }
});

Deno.test("a result without data is refused, and no getter runs after that", async () => {
  class Opaque {
    readonly #cents = 5;
    format(): string {
      return `${this.#cents}`;
    }
  }
  class Streamed {
    body = new ReadableStream();
    isConsumed = false;
    get text(): boolean {
      return this.isConsumed = true;
    }
  }
  const streamed = new Streamed();
  const broken = {
    toJSON(): never {
      throw new Error("not loaded");
    },
  };
  for (
    const [value, why] of [
      [new Opaque(), "an instance of Opaque"],
      [{ user: Promise.resolve() }, "await it first"],
      [streamed, "$.body: an instance of ReadableStream"],
      [{ body: Readable.from(["a"]) }, "$.body: an instance of Readable"],
      [new Set([new Decimal(), new Decimal()]), "an instance of Decimal"],
      [new Writable(), "an instance of Writable"],
      [{ user: { then(): void {} } }, "$.user.then: a function"],
      [JSON.parse('{"__proto__":{}}'), "may not be __proto__"],
      [broken, "cannot be stored: not loaded"],
    ] as const
  ) await assertRejects(() => passed(() => value), Error, why);
  assert(!streamed.isConsumed);
});

Deno.test("an error keeps the name of its class and its shortest plain fields, which JSON does not show", async () => {
  class CardError extends Error {
    type = "card_error";
    body = "x".repeat(990);
    status = 402;
    headers = { authorization: "secret" };
  }
  const cause = Object.assign(new TypeError("reset"), { errno: -104 });
  const error = new CardError("declined", { cause });
  const thrown = await passed(() => Promise.reject(error));
  const settled = await passed(() => ({ reason: error }));
  const returned = settled.map((one) => propertiesOf(one).reason);
  for (const copy of [...thrown, ...returned]) {
    assertInstanceOf(copy, Error);
    const { name, type, status, body, headers } = propertiesOf(copy);
    assertEquals(
      [name, type, status, body, headers, propertiesOf(copy.cause).errno],
      ["CardError", "card_error", 402, undefined, undefined, -104],
    );
    assertEquals(JSON.stringify(copy), '{"name":"CardError"}');
  }
});

/** Is only compiled. */
export async function typesOfSteps<T>(step: Step, work: () => T): Promise<T> {
  class Model {
    name = "ada";
    toJSON(): object {
      return { name: this.name };
    }
    save(): void {}
  }
  const row = await step.do(
    "a",
    () => [{ price: new Decimal(), at: new Date() }],
  );
  row satisfies { price: string; at: Date }[];
  const user = await step.do("b", {}, ({ id }) => id ? new Model() : null);
  user?.name satisfies string | undefined;
  // @ts-expect-error: methods are not stored
  user?.save();
  const order = await step.do(
    "order",
    (): { at: Omit<Date, `set${string}`> } => ({ at: new Date() }),
  );
  order.at.getTime();
  const pdf: Buffer = await step.do("c", () => Promise.resolve(Buffer.of()));
  const pair: [1 | 2, string] = await step.do("d", ({ id }) => [1, id]);
  await step.do("e", () => [pdf, pair]);
  return await step.do("f", work);
}

/** Is only compiled. */
export async function typesOfResults<T>(
  node: Node,
  work: () => T,
): Promise<void> {
  const quotes = node.use("a", jobs<string, { price: Decimal }>());
  quotes.work(() => ({ price: new Decimal() }));
  (await quotes.result("id")).price satisfies string;
  (await quotes.get("id"))?.result?.price satisfies string | undefined;
  const runs = node.use(
    "b",
    workflow((_, count: number) => [count, new Decimal()]),
  );
  (await runs.result("id")) satisfies (number | string)[];
  const generic = node.use("c", jobs<null, T>({ attempts: 1 }));
  generic satisfies Jobs<null, T>;
  const genericRuns = node.use("d", workflow(() => work()));
  genericRuns satisfies Workflow<void, T>;
  const inferred: Jobs<string, number> = node.use("e", jobs());
  await inferred.add("a");
}
