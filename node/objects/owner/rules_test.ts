/** The rules of undos, instances and reads that the simulations do not reach, each with a planted fault. */
import {
  assert,
  assertEquals,
  AssertionError,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { TEST_TIME } from "../../common/timed_work.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { passFor } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import * as keyedObject from "../api/keyed_object.ts";
import * as definedRules from "../built_in/defined_rules.ts";
import * as reads from "../client/reads.ts";
import * as objects from "../objects.ts";

const PARTS = { ...keyedObject, ...definedRules, ...reads, ...objects };

function setUp(
  { KeyedObject, DEFINED, READ_ONLY, internalObjects }: typeof PARTS,
  world: World,
) {
  const format = {
    migrations: new Array<(old: unknown) => unknown>(),
    parse: (value: unknown) => value,
  };
  const rules: definedRules.DefinedRules = {
    rows: { of: () => format, hasPrefix: () => true },
    run: (_, code) => code(),
  };
  const instances: Value[] = [];
  const watched = Promise.withResolvers<void>();
  class Value extends KeyedObject {
    readonly #number = instances.push(this);
    readonly #released = Promise.withResolvers<void>();
    instance(): number {
      return this.#number;
    }
    get(): unknown {
      return this.store.get("value");
    }
    set(value: number): void {
      this.store.set("value", value);
    }
    fail(): void {
      this.#fail();
    }
    #fail(): void {
      this.set(-1);
      throw new Error("refused");
    }
    catchFailure(): void {
      assertThrows(() => this.fail());
    }
    override onWatch(): void {
      watched.resolve();
      this.#fail();
    }
    setLater(): Promise<void> {
      return Promise.resolve().then(() => this.set(1));
    }
    setOther(): void {
      values.get("other").set(1).catch(() => {});
    }
    queue(): void {
      this.exclusive(() => this.set(1));
    }
    queueAndFail(): void {
      this.queue();
      this.fail();
    }
    failInQueue(): Promise<void> {
      return this.exclusive(() => this.#fail());
    }
    async failAtOnce(): Promise<void> {
      this.set(-1);
      await this.#fail();
    }
    async failLater(): Promise<void> {
      this.set(1);
      await null;
      throw new Error("refused");
    }
    async addLater(): Promise<void> {
      const value = Number(this.get() ?? 0);
      await this.wait();
      this.set(value + 1);
    }
    wait(): Promise<void> {
      return this.#released.promise;
    }
    release(): void {
      for (const one of instances) one.#released.resolve();
    }
  }
  Object.defineProperty(Value, DEFINED, { value: rules });
  const { node, log } = world.add("a", { storage: memoryStorage() });
  const values = node.use(
    "values",
    internalObjects(Value, { voters: ["a"] }, { partitions: 1 }),
  );
  const [value, reader] = [values.get("k"), values.get("k", READ_ONLY)];
  return { values, value, reader, instances, watched, format, log };
}

interface Rule extends Mutation {
  check(setup: ReturnType<typeof setUp>): Promise<void>;
}

const RULES: Readonly<Record<string, Rule>> = {
  "exclusive work that is not async is a transaction": {
    file: "object_code.ts",
    code: "undo.transaction(work)",
    fault: "work()",
    async check({ value }) {
      await assertRejects(() => value.failInQueue(), Error, "refused");
      assertEquals(await value.get(), undefined);
    },
  },
  "a call through this is a transaction": {
    file: "undoable_class.ts",
    code: "store.undo.atomic(run)",
    fault: "run()",
    async check({ value }) {
      await value.catchFailure();
      assertEquals(await value.get(), undefined);
    },
  },
  "a throw before the first await undoes a method": {
    file: "undo_log.ts",
    code: "this.#undo(firstStep, firstEffect);",
    fault: "{}",
    async check({ value }) {
      await assertRejects(() => value.failAtOnce(), Error, "refused");
      assertEquals(await value.get(), undefined);
    },
  },
  "a throw after the shortest await undoes nothing": {
    file: "undo_log.ts",
    code: "isLast && !hasAwaited",
    fault: "isLast",
    async check({ value }) {
      await assertRejects(() => value.failLater(), Error, "refused");
      assertEquals(await value.get(), 1);
    },
  },
  "a write after an await cannot lose an update": {
    file: "row_reads.ts",
    code: "known === undefined || known === present",
    fault: "true",
    async check({ value }) {
      const added = value.addLater();
      await Promise.all([value.set(5), value.release(), added.catch(String)]);
      assertEquals(await value.get(), 5);
    },
  },
  "a hook is a transaction": {
    file: "object_code.ts",
    code: "undo.atomic(run)",
    fault: "run()",
    async check({ values, value, watched }) {
      using _ = values.watch("k", { start() {}, event() {} });
      await watched.promise;
      assertEquals(await value.get(), undefined);
    },
  },
  "the exclusive work of an undone method never begins": {
    file: "object_code.ts",
    code: "undo.add(() => isUndone = true);",
    fault: "",
    async check({ value }) {
      await assertRejects(() => value.queueAndFail(), Error, "refused");
      await assertRejects(() => value.failInQueue());
      assertEquals(await value.get(), undefined);
    },
  },
  "an instance stays while one of its methods awaits": {
    file: "object_instance.ts",
    code: "this.#pending > 0 || ",
    fault: "",
    async check({ value, log }) {
      const waiting = value.wait();
      await assertRejects(() => value.fail());
      const during = await value.instance();
      await Promise.all([value.release(), waiting]);
      assertEquals([during, await value.instance()], [1, 2]);
      assert(log.of("warn").join().includes("keeps its fields after an undo"));
    },
  },
  "a replaced instance can change nothing": {
    file: "object_instance.ts",
    code: "if (!this.#isReplaced) return store;",
    fault: "if (store) return store;",
    async check({ value, instances, log }) {
      await value.get();
      const signal = instances[0]?.signal;
      await assertRejects(() => value.fail());
      await value.set(1);
      instances[0]?.set(2);
      assertEquals([await value.get(), signal?.aborted], [1, true]);
      assert(log.of("warn").some((line) => line.includes("an old instance")));
    },
  },
  "only a test clock gives each call a new instance": {
    file: "object_code.ts",
    code: "current.isUsed = true;",
    fault: "",
    async check({ value }) {
      assertEquals([await value.instance(), await value.instance()], [1, 1]);
      using _ = { [Symbol.dispose]: () => TEST_TIME.now = null };
      TEST_TIME.now = 0;
      assertEquals([await value.instance(), await value.instance()], [2, 3]);
    },
  },
  "a read changes nothing after an await": {
    file: "outgoing_calls.ts",
    code: "if (!this.isBeforeAwait) this.refuseInRead();",
    fault: "",
    async check({ value, reader }) {
      await assertRejects(() => reader.setLater(), Error, "makes a change");
      await assertRejects(() => reader.queue(), Error, "makes a change");
      assertEquals(await value.get(), undefined);
    },
  },
  "a read makes no call": {
    file: "outgoing_calls.ts",
    code: "return refused;",
    fault: "",
    async check({ values, reader }) {
      await assertRejects(() => reader.setOther(), Error, "or a call");
      assertEquals(await values.get("other").get(), undefined);
    },
  },
  "a schema cannot transform a value twice": {
    file: "row_versions.ts",
    code: "isSame(codec, output, format.parse(output))",
    fault: "true",
    async check({ value, format }) {
      await value.set(4);
      format.parse = (euros) => Number(euros) * 100;
      await assertRejects(() => value.get(), Error, "its own output");
      await assertRejects(() => value.set(4), Error, "its own output");
    },
  },
  "a random default is stored by a write, and refused in a read": {
    file: "row_versions.ts",
    code: "isSame(codec, output, format.parse(value, true))",
    fault: "true",
    async check({ values, value, format }) {
      await values.get("old").set(0);
      let last = 0;
      format.parse = (id) => id || ++last;
      await value.set(0);
      assertEquals(await value.get(), 1);
      await assertRejects(() => values.get("old").get(), Error, "at each read");
    },
  },
  "a class refuses a row of a later version": {
    file: "row_versions.ts",
    code: "version > migrations.length",
    fault: "false",
    async check({ value, format }) {
      format.migrations = [(old) => old];
      await value.set(1);
      format.migrations = [];
      await assertRejects(() => value.get(), Error, "has version 1");
    },
  },
  "a read runs only the migrations that a row lacks, and then the schema": {
    file: "row_versions.ts",
    code: "migrations.slice(version)",
    fault: "migrations",
    async check({ value, format }) {
      format.migrations.push((old) => `${old} first`);
      await value.set(1);
      format.migrations.push((old) => `${old} second`);
      format.parse = (value) => `${value}`.toUpperCase();
      assertEquals(await value.get(), "1 SECOND");
    },
  },
};

for (const [name, { check, ...fault }] of Object.entries(RULES)) {
  const run = async (parts: typeof PARTS): Promise<void> => {
    await using world = virtualWorld();
    await passFor(world.clock, check(setUp(parts, world)));
  };
  Deno.test(name, () => run(PARTS));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder: "node/objects/" },
    ["keyed_object.ts", "defined_rules.ts", "reads.ts", "objects.ts"],
    async (mutant) => {
      await assertRejects(() => run({ ...PARTS, ...mutant }), AssertionError);
    },
  ));
}
