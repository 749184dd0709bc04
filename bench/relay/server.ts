/** A server of `mod.ts`. Its arguments are the URL of the database, the secret, and `relay` or `tcp`. */
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { median } from "../report/figures.ts";
import { pause, quiet, serve } from "../harness/serve.ts";

const KEYS = Array.from({ length: 300 }, (_, i) => `key ${i}`);

class Counter extends KeyedObject {
  increment(): string {
    this.store.set("count", (this.store.get<number>("count") ?? 0) + 1);
    return node.id;
  }
}

const [url = "", secret = "", way] = Deno.args;
const relay = way === "relay";
const storage = postgres(url, { relay });
const node = createNode({ cluster: "bench", secret, storage, logger: quiet });
const counters = node.use("counters", objects(Counter));
node.on("bytes", () => {});
await node.start(relay ? {} : { listen: "tcp://127.0.0.1:0" });

function increment(key: string): Promise<string> {
  return counters.get(key).increment();
}

/** Runs `count` calls, `callers` at a time. Returns the calls per second. */
async function rateOf(
  count: number,
  callers: number,
  call: (i: number) => Promise<unknown>,
): Promise<{ rate: number }> {
  const begun = performance.now();
  let next = 0;
  await Promise.all(Array.from({ length: callers }, async () => {
    while (next < count) await call(next++);
  }));
  return { rate: 1_000 * count / (performance.now() - begun) };
}

await serve({
  owned: () => ({ partitions: counters.counters.ownedPartitions }),
  /** Returns the median time of a write to a key of another server. */
  async latency(args) {
    const owners = await Promise.all(KEYS.map(increment));
    const keys = KEYS.filter((_, i) => owners[i] !== node.id);
    const times: number[] = [];
    for (let i = 0; i < args.number("count"); i++) {
      if (args.number("pause") > 0) await pause(args.number("pause"));
      const begun = performance.now();
      await increment(keys[i % keys.length] ?? "");
      times.push(performance.now() - begun);
    }
    return { time: median(times) };
  },
  writes: (args) =>
    rateOf(
      args.number("count"),
      args.number("callers"),
      (i) => increment(KEYS[i % KEYS.length] ?? ""),
    ),
  /** Sends requests of 100 kB to another server. */
  bytes(args) {
    const [other = ""] = node.members.keys();
    const data = new Uint8Array(100_000);
    return rateOf(
      args.number("count"),
      8,
      () => node.request(other, "bytes", data),
    );
  },
});
await node.close();
