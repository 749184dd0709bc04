/** A server of `cluster.ts`, which also makes the load. Its arguments are its id, secret, database URL or file, and an address to join. */
import { createNode } from "@devts/devts";
import { define, DefinedObject, mount } from "@devts/devts/define";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { propertiesOf } from "@devts/node/internal";
import { pause, quiet, serve } from "../harness/serve.ts";

/** Number of callers that wait for their answers, when the capacity is measured. */
const CALLERS = 100;
/** Interval at which a peak makes calls, and the longest time that it makes up for, in ms. */
const STEP = 10;
const MAX_STEP = 500;

/** The ids of the operations that have run here, and of its own by their outcomes. Only an audit has them. */
let ids: Record<"ran" | "done" | "refused", string[]> | null = null;

/** Follows each id in the data of an audit, so that the memory for waiting work is soon full. */
let padding = "";

function run(id: string): void {
  // A substring would keep the padding in memory.
  ids?.ran.push([...id.trimEnd()].join(""));
}

class Cart extends DefinedObject {
  add(_padding: string): void {
    this.store.set("item", "tea");
    run(this.key);
  }
}
class Order extends DefinedObject {
  save(seller: number): void {
    this.store.set("seller", seller);
  }
}
const sales = define.topic<string>("sales");

const [id = "", secret = "", location = "", join] = Deno.args;
const node = createNode({
  cluster: "bench",
  secret,
  logger: quiet,
  ...location.endsWith(".db")
    ? { id, storage: sqlite(location), voters: ["0", "1", "2"] }
    : { storage: postgres(location) },
});
const app = mount(node, {
  carts: define.objects("carts", Cart),
  orders: define.objects("orders", Order, {
    labels: (store) => ({ seller: store.get<number>("seller") }),
  }),
  mails: define.jobs("mails", (id: string) => run(id)),
  sales,
  billing: define.consumer("billing", () => sales, run),
  checkouts: define.workflow(
    "checkouts",
    (step, id: string) => step.do("pay", () => run(id)),
  ),
});
const address = await node.listen("tcp://127.0.0.1:0");
const started = node.start({ join });

let last = 0;
const WORKS: Record<string, (id: string) => Promise<unknown>> = {
  calls: (id) => app.carts.get(id).add(padding),
  jobs: (id) => app.mails.add(id + padding),
  publishes: (id) => app.sales.publish(id + padding),
  starts: (id) => app.checkouts.start(id + padding),
  searches: () => app.orders.find({ seller: last % 30 }, { limit: 10 }),
};

/** The operations of one phase. */
class Phase {
  readonly counts = { sent: 0, done: 0, refused: 0, failed: 0 };
  readonly #works: readonly string[];
  #error = "";
  #onSettled = (): void => {};

  /** `works` has names of `WORKS` with commas. They take turns. */
  constructor(works: string) {
    this.#works = works.split(",");
  }

  async operate(): Promise<void> {
    const { counts } = this;
    const work = this.#works[counts.sent++ % this.#works.length] ?? "";
    const name = `${work}-${id}-${last++}`;
    try {
      await WORKS[work]?.(name);
      counts.done++;
      ids?.done.push(name);
    } catch (error) {
      if (propertiesOf(error).reason === "full") {
        counts.refused++;
        ids?.refused.push(name);
      } else {
        counts.failed++;
        this.#error = String(error);
      }
    }
    this.#onSettled();
  }

  /** Resolves to the counts once all operations have ended. */
  async settled(): Promise<Record<string, number | string>> {
    const { counts } = this;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onSettled = () => {
      if (counts.done + counts.refused + counts.failed === counts.sent) {
        resolve();
      }
    };
    this.#onSettled();
    await promise;
    return { ...counts, lastError: this.#error };
  }
}

let peak = new Phase("");

await serve({
  address: () => ({ address }),
  async prepare(args) {
    await started;
    while (app.carts.counters.ownedPartitions < 60) await pause(100);
    await Promise.all(
      Array.from(
        { length: 300 },
        (_, n) => app.orders.get(`${id}-${n}`).save(n % 30),
      ),
    );
    if (args.has("isAudited")) {
      ids = { ran: [], done: [], refused: [] };
      padding = " ".repeat(100_000);
    }
    return {};
  },
  /** Returns the operations a second of callers that wait for their answers. */
  async capacity(args) {
    const phase = new Phase(args.text("work"));
    const begun = performance.now();
    await Promise.all(Array.from({ length: CALLERS }, async () => {
      while (performance.now() < begun + args.number("time")) {
        await phase.operate();
      }
    }));
    return { rate: 1_000 * phase.counts.done / (performance.now() - begun) };
  },
  /** Returns the median time of operations that begin every 50 ms for a second, in ms. */
  async latency(args) {
    const phase = new Phase(args.text("work"));
    const times = await Promise.all(Array.from({ length: 21 }, async (_, n) => {
      await pause(50 * n);
      const begun = performance.now();
      await phase.operate();
      return performance.now() - begun;
    }));
    const { sent, done } = phase.counts;
    return { time: times.sort((a, b) => a - b)[10] ?? 0, lost: sent - done };
  },
  /** Begins operations at a rate, whether or not earlier ones have ended: for a time, or until some are refused. */
  async peak(args) {
    const { counts } = peak = new Phase(args.text("work"));
    const begun = performance.now();
    const isOver = (now: number): boolean =>
      args.has("refused")
        ? counts.refused >= args.number("refused")
        : now >= begun + args.number("time");
    let due = 0;
    for (let before = begun; !isOver(before); await pause(STEP)) {
      const now = performance.now();
      due += args.number("rate") * Math.min(MAX_STEP, now - before) / 1_000;
      before = now;
      while (counts.sent < due) peak.operate();
    }
    const seconds = (performance.now() - begun) / 1_000;
    return { offered: counts.sent / seconds, rate: counts.done / seconds };
  },
  settled: () => peak.settled(),
  ids: () => ({
    ran: ids?.ran.join() ?? "",
    done: ids?.done.join() ?? "",
    refused: ids?.refused.join() ?? "",
  }),
  stored: async () => ({
    keys: (await Array.fromAsync(app.carts.keys())).join(),
  }),
});
await node.close();
