/** The rules that need whole nodes, one by one, in virtual time. Each fails if its rule is broken. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Node } from "../../node.ts";
import { Log, passFor } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import type { Rule, RuleParts } from "./_rules.ts";

/** Time limit of calls that may come again later, in ms. */
const LIMIT = 2_500;
/** A short pause, in ms. */
const SHORT = 50;

/** A node that owns all keys, and another one that calls them. */
class Pair {
  /** The logs of all nodes. */
  readonly log = new Log();
  /** Where the nodes agree on their table. */
  registers = memoryRegisters();
  readonly #storage = memoryStorage();
  readonly #parts: RuleParts;
  readonly #world: World;

  constructor(parts: RuleParts, world: World) {
    this.#world = world;
    this.#parts = parts;
  }

  /** Starts the owner (`"a"`), or the caller. Returns its node, and a function that calls a method. */
  async start(
    id: string,
    storage = id === "a" ? this.#storage : undefined,
  ): Promise<{
    readonly node: Node;
    readonly ready: Promise<void>;
    call(method: "add" | "addTwice", timeout?: number): Promise<number>;
  }> {
    const { KeyedObject, internalObjects } = this.#parts;
    const pause = (): Promise<void> => this.pause(4 * SHORT);
    class Count extends KeyedObject {
      add(): number {
        const sum = (this.store.get<number>("sum") ?? 0) + 1;
        this.store.set("sum", sum);
        return sum;
      }
      async addTwice(): Promise<number> {
        this.add();
        await pause();
        return this.add();
      }
    }
    const { node } = this.#world.add(id, { logger: this.log });
    await node.listen(`memory://${id}`);
    await node.join("memory://a", "memory://b");
    const counts = node.use(
      "counts",
      internalObjects(
        Count,
        { registers: this.registers, ...storage ? { storage } : {} },
        {},
      ),
    );
    return {
      node,
      ready: counts.ready,
      call: (method, timeout = 10_000) =>
        counts.get("k", { timeout })[method](),
    };
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.clock.after(ms, resolve));
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.pause(SHORT);
  }
}

/** Returns a check that advances the virtual time until `run` has ended. */
function withPair(run: (pair: Pair) => Promise<void>): Rule["check"] {
  return async (parts) => {
    await using world = virtualWorld();
    await passFor(world.clock, run(new Pair(parts, world)));
  };
}

/** Rules of nodes. */
export const NODE_RULES: Readonly<Record<string, Rule>> = {
  "a call runs under no later owner than the one that it was sent to": {
    check: withPair(async (pair) => {
      const first = await pair.start("a");
      const { node, call } = await pair.start("b");
      const calls: Uint8Array[] = [];
      first.node.on("counts/c", (bytes) => {
        assert(bytes instanceof Uint8Array);
        calls.push(bytes.slice());
      });
      assertEquals(await call("add"), 1);
      calls.length = 0;
      assertEquals(await call("add", LIMIT), 2);
      await first.node.close();
      const owner = await pair.start("a");
      await pair.until(() => node.members.has("a"));
      assertEquals(await owner.call("add"), 3);
      // The result expires LIMIT after the partition has opened, and the next write deletes it.
      await pair.pause(LIMIT + 2 * SHORT);
      assertEquals(await owner.call("add"), 4);
      for (const late of calls) await node.send("a", "counts/c", late);
      // It comes after them.
      assertEquals(await call("add"), 5);
    }),
    fault: {
      file: "call_runner.ts",
      code: `if (own?.quorum.epoch !== epoch) return "moved";`,
      fault: `if (!own) return "moved";`,
    },
  },
  "an owner that closes waits for the calls that run": {
    check: withPair(async (pair) => {
      const owner = await pair.start("a");
      const { call } = await pair.start("b");
      assertEquals(await call("add"), 1);
      const twice = call("addTwice");
      await pair.pause(SHORT);
      const closed = owner.node.close();
      assertEquals(await twice, 3);
      await closed;
    }),
    fault: {
      file: "ownership.ts",
      code: "await own.close(handoff);",
      fault: "true;",
    },
  },
  "a host with the replicas of another table takes no part, and says why": {
    check: withPair(async (pair) => {
      const first = await pair.start("a");
      assertEquals(await first.call("add"), 1);
      await first.node.close();
      // All voters lose their disks, and a new host begins again.
      pair.registers = memoryRegisters();
      const { call } = await pair.start("b", memoryStorage());
      assertEquals(await call("add"), 1);
      let isReady = false;
      const again = await pair.start("a");
      again.ready.then(() => isReady = true, () => {});
      await pair.until(() => isReady || pair.log.of("error").length > 0);
      assertMatch(pair.log.of("error").join(), /this node owns no objects/);
    }),
    fault: {
      file: "disk_placement.ts",
      code: `if (own === "" || own === id) return true;`,
      fault: "return true;",
    },
  },
};
