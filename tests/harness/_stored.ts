/** The data that released versions have stored in `testdata/`. */
import { assert, assertEquals } from "@std/assert";
import type { Jobs } from "@devts/devts/jobs";
import { KeyedObject, type Objects } from "@devts/devts/objects";
import { Postgres, POSTGRES_BIN } from "./_postgres.ts";

/** Time for which the jobs are kept, in ms. */
export const CENTURY = 100 * 365 * 86_400_000;
/** A value with types that JSON lacks. */
export const RICH = {
  at: new Date(1e12),
  tags: new Set(["a"]),
  sizes: new Map([["s", 1]]),
  bytes: new Uint8Array([0, 255]),
  none: null,
};
/** Number of jobs in the long queue. Each hundredth is ready and has an ordering key; the others are delayed. */
const REMINDERS = 21_000;
const KEYS = [
  "lobby",
  "küche ☕",
  "k".repeat(1_024),
  ...Array.from({ length: 40 }, (_, i) => `room ${i}`),
];
/** The rows and the alarm of each key. A row "deleted" was set, and deleted again. */
const ROOM = {
  lines: Array.from({ length: 12 }, (_, i) => `line ${i}`),
  rich: RICH,
  hasDeleted: false,
  alarm: Date.UTC(2126, 0, 1),
};

/** The class of the objects. */
export class Room extends KeyedObject {
  say(line: string): void {
    this.store.append("line/", line);
  }
  read(): unknown {
    return {
      lines: this.store.list("line/"),
      rich: this.store.get("rich"),
      hasDeleted: this.store.get("deleted") !== undefined,
      alarm: this.alarm,
    };
  }
}

/** Unpacks a folder of `testdata/` into a temporary one, which the stack removes, and returns its path. */
export async function unpack(
  stored: string,
  stack: AsyncDisposableStack,
): Promise<string> {
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const files = new URL(`../testdata/${stored}/`, import.meta.url);
  for await (const { name } of Deno.readDir(files)) {
    const { readable } = await Deno.open(new URL(name, files));
    await Deno.writeFile(
      `${folder}/${name.replace(/\.gz$/, "")}`,
      readable.pipeThrough(new DecompressionStream("gzip")),
    );
  }
  return folder;
}

/** Starts PostgreSQL with the `database.sql` of a folder of `testdata/`, and returns its URL. */
export async function databaseWith(
  stored: string,
  stack: AsyncDisposableStack,
): Promise<string> {
  const dump = `${await unpack(stored, stack)}/database.sql`;
  const { url } = stack.use(await Postgres.start());
  const { success, stderr } = await new Deno.Command(`${POSTGRES_BIN}/psql`, {
    args: ["-Xq", "-v", "ON_ERROR_STOP=1", "-f", dump, url],
  }).output();
  assert(success, new TextDecoder().decode(stderr));
  return url;
}

/** Checks that all objects are as they were stored, and can be changed. */
export async function checkRooms(
  { rooms }: { readonly rooms: Objects<Room> },
): Promise<void> {
  assertEquals((await Array.fromAsync(rooms.keys())).sort(), KEYS.toSorted());
  await Promise.all(KEYS.map(async (key) => {
    await rooms.get(key).say("new");
    const lines = [...ROOM.lines, "new"];
    assertEquals(await rooms.get(key).read(), { ...ROOM, lines });
  }));
}

/** Checks that a long queue has all its jobs, and keeps the order of its key. */
export async function checkLongQueue(
  { reminders }: { readonly reminders: Jobs<number, number> },
): Promise<void> {
  const serial = range(0, REMINDERS / 100).map((n) => n * 100);
  const { ready, delayed } = await reminders.stats();
  assertEquals([ready, delayed], [serial.length, REMINDERS - serial.length]);
  assertEquals((await reminders.get("r20999"))?.data, 20_999);
  const ran: number[] = [];
  await using _worker = reminders.work((n) => ran.push(n));
  await reminders.result(`r${serial.at(-1)}`);
  assertEquals(ran, serial);
}

/** Returns the integers from `from` to before `to`. */
export function range(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, n) => from + n);
}
