/**
 * An object that publishes more jobs than their queue takes, also for released versions. As a program, it does so
 * (`sell`), or runs until the alarm of the object has fired (`wait`).
 */
import { setTimeout as sleep } from "node:timers/promises";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";

/** Returns the features of a server. */
export function concertsOf(file: string) {
  const storage = sqlite(file);
  const node = createNode({
    cluster: "shop",
    id: "a",
    storage,
    logLevel: "none",
  });
  const mails = node.use("mails", jobs<number>({ maxJobs: 1 }));
  class Concert extends KeyedObject {
    sell(): void {
      for (const seat of [1, 2, 3]) this.publish(mails, seat);
    }
    hasAlarm(): boolean {
      return this.alarm !== null;
    }
  }
  const concerts = node.use("concerts", objects(Concert));
  return { mails, concerts, [Symbol.asyncDispose]: () => node.close() };
}

if (import.meta.main) {
  const [file = "", task] = Deno.args;
  await using server = concertsOf(file);
  const opera = server.concerts.get("opera");
  if (task === "sell") {
    await opera.sell();
    while (server.concerts.counters.publishErrors === 0) await sleep(20);
  } else while (await opera.hasAlarm()) await sleep(20);
}
