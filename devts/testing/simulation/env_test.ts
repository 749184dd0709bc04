import {
  assert,
  assertEquals,
  assertStrictEquals,
  assertStringIncludes,
} from "@std/assert";
import { Counter, failureOf, simulate } from "./_support.ts";

class Declined extends Error {}

class Receipt {
  constructor(readonly cents: number) {}
}

class Bank {
  readonly #open = new Set<Counter>();
  readonly list = [{ id: 1 }];
  readonly prices = new Map([["tea", 3]]);
  readonly since = new Date(5);
  readonly config = Object.freeze({ limits: { day: 7 } });
  readonly Declined = Declined;
  readonly shards = [new Counter()];
  readonly regions = new Map([["eu", new Counter()]]);
  readonly nested = Object.freeze({ counter: new Counter() });

  get sessions(): number {
    return this.#open.size;
  }
  connect(): Counter {
    const session = new Counter();
    this.#open.add(session);
    return session;
  }
  close(session: Counter): boolean {
    return this.#open.delete(session);
  }
  pay(cents: number): Promise<Receipt> {
    return cents > 0
      ? Promise.resolve(new Receipt(cents))
      : Promise.reject(new Declined());
  }
}

Deno.test("data, classes, private fields and identities pass through env", async () => {
  const { untested } = await simulate({
    env: () => new Bank(),
    faults: ["clock"],
    run: (sim) =>
      sim.request("use", async ({ env }) => {
        for (
          const name of [
            "list",
            "prices",
            "since",
            "config",
            "Declined",
          ] as const
        ) {
          assertStrictEquals(env[name], sim.env[name]);
        }
        assert(env instanceof Bank && env.nested.counter instanceof Counter);
        assertStrictEquals(env.nested, env.nested);
        assertEquals(Object.keys({ ...env }), Object.keys(sim.env));
        assertEquals(structuredClone(await env.pay(5)), { cents: 5 });
        assert(await env.pay(0).catch((error) => error instanceof Declined));
        await Promise.all(env.shards.map((shard) => shard.add()));
        await env.regions.get("eu")?.add();
        const session = env.connect();
        await session.add();
        assertEquals([env.sessions, env.close(session)], [1, true]);
      }, { attempts: 1 }),
  });
  assertEquals(untested, [
    "env.close",
    "env.connect",
    "env.connect().add",
    "env.pay",
    "env.regions.get",
    "env.regions.get().add",
    "env.shards[0].add",
    'request "use"',
  ]);
});

for (
  const [form, add] of Object.entries({
    "an async function": async (counter: Counter) => await counter.add(),
    "a function that returns a promise": (counter: Counter) => counter.add(),
  })
) {
  Deno.test(`${form} can fail before its effect, and after it`, async () => {
    const counts = new Set<number>();
    await simulate({
      env() {
        const counter = new Counter();
        return { counter, add: add.bind(null, counter) };
      },
      faults: ["error"],
      seeds: 10,
      run: (sim) =>
        sim.request("add", ({ env }) => env.add(), { attempts: 1 })
          .catch(() => counts.add(sim.env.counter.count)),
    });
    assertEquals(counts, new Set([0, 1]));
  });
}

Deno.test("a crash can fall between two calls of synchronous fakes", async () => {
  const { message } = await failureOf({
    env: () => ({
      sum: 0,
      book(cents: number): void {
        this.sum += cents;
      },
    }),
    run: (sim) =>
      sim.request("transfer t1", ({ env }) => [env.book(-5), env.book(5)]),
    check: (_, { env }) => assertEquals(env.sum, 0),
  });
  assertStringIncludes(message, "just as env.book returns");
});

Deno.test("a dead process stops at its next use of env, and its errors are no failure", async () => {
  let deaths = 0;
  await simulate({
    env: () => ({
      queue: [1, 2, 3],
      errors: [0].slice(1),
      pop(): unknown {
        return this.queue.pop();
      },
    }),
    faults: ["blackout"],
    moments: /env.pop/,
    seeds: 6,
    setup(node, { env }) {
      setTimeout(() => {
        try {
          while (env.pop() !== undefined);
        } catch {
          deaths++;
          Promise.reject(new Error("nobody hears this"));
          env.errors.push(1);
        }
      }, 2_000);
      return { node, env };
    },
    check: (_, { env }) => assertEquals([env.queue, env.errors], [[], []]),
  });
  assert(deaths > 0);
});

Deno.test("a client can use a result after its server has died, and a caller can reuse its array", async () => {
  await simulate({
    env: () => ({
      written: new Set<number>(),
      async write(batch: number[]): Promise<Counter> {
        for (const one of await Promise.resolve(batch)) this.written.add(one);
        return new Counter();
      },
    }),
    faults: ["blackout"],
    moments: /clients/,
    async run(sim) {
      const receipt = await sim.request("write", ({ env }) => {
        const batch = [1];
        const written = env.write(batch);
        batch.length = 0;
        return written;
      });
      return () => receipt.count;
    },
    check(_, { env, result }) {
      assert(typeof result === "function");
      assertEquals([result(), [...env.written]], [0, [1]]);
    },
  });
});
