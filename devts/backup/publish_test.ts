/** What objects publish while a backup runs is restored exactly once. In virtual time. */
import { assertEquals } from "@std/assert";
import { KeyedObject } from "@devts/node/objects";
import { smallObjects } from "../../node/objects/tests/_small.ts";
import { jobs } from "../jobs/mod.ts";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";
import { backupWith } from "./backup.ts";

/** Starts a server whose concerts sell seats. The name of their queue sorts before theirs. */
async function start(maxJobs = 1_000) {
  const cluster = await Cluster.of("solo");
  const { node } = cluster.server;
  const tickets = node.use("a-tickets", jobs<string>({ maxJobs }));
  class Concert extends KeyedObject {
    buy(seat: string): void {
      this.publish(tickets, seat);
      this.store.set(seat, true);
    }
    seats(): string[] {
      return this.store.entries().map(([seat]) => seat);
    }
  }
  const concerts = node.use("concerts", smallObjects(Concert, 2));
  await cluster.settle(Promise.all([tickets.ready, concerts.ready]));
  return {
    cluster,
    tickets,
    concert: concerts.get("gala"),
    other: concerts.get("other"),
  };
}

/** Writes a backup, and calls back once after its first block of keys with a text. That delays the whole backup. */
async function backUp(
  cluster: Cluster,
  text: string,
  meanwhile: () => Promise<unknown>,
): Promise<MemoryFile> {
  const file = new MemoryFile();
  const sink = await file.create();
  const { append } = sink;
  let delay: Promise<unknown> | undefined;
  let calls = 0;
  sink.append = async (parts) => {
    const has = parts.some((part) =>
      new TextDecoder().decode(part).includes(text)
    );
    if (++calls > 1 && has) delay ??= meanwhile();
    await delay;
    await append(parts);
  };
  file.create = () => Promise.resolve(sink);
  await cluster.operate((node) => backupWith(file, node, "file", {}));
  return file;
}

/** Returns the sold seats of a backup, and its tickets for them. */
async function restored(file: MemoryFile): Promise<string[][]> {
  const { cluster, tickets, concert } = await start();
  await cluster.restore(file);
  const sent: string[] = [];
  tickets.work((seat) => void (seat.startsWith("seat") && sent.push(seat)));
  await cluster.pass(60_000);
  return [await cluster.settle(concert.seats()), sent];
}

Deno.test("each seat in a backup has its ticket", async () => {
  const { cluster, tickets, concert } = await start();
  await cluster.settle(concert.buy("seat 1"));
  const { clock } = cluster.network;
  const file = await backUp(cluster, "job/", async () => {
    await concert.buy("seat 2");
    await new Promise<void>((resolve) => clock.after(1_000, resolve));
  });
  assertEquals((await cluster.settle(tickets.counts())).waiting, 2);
  assertEquals(await restored(file), [["seat 1"], ["seat 1"]]);
});

Deno.test("an item that its object had in a backup is not added again, although its queue was read a minute later", async () => {
  const { cluster, tickets, concert, other } = await start(1);
  await cluster.settle(tickets.add("full", { id: "full" }));
  await cluster.settle(concert.buy("seat 1"));
  const { clock } = cluster.network;
  const sent: string[] = [];
  const file = await backUp(cluster, "seat 1", async () => {
    tickets.work((data) => void sent.push(data));
    // Deliveries let the queue forget old receipts.
    for (let n = 0; n < 5; n++) {
      await other.buy("other");
      await new Promise<void>((resolve) => clock.after(10_500, resolve));
    }
  });
  assertEquals(sent.filter((data) => data === "seat 1").length, 1);
  assertEquals(await restored(file), [["seat 1"], []]);
});
