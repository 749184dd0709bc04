import { assertEquals } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { type NewJob, rowOf } from "../messages.ts";
import { addJobs, pendingJobs } from "./backup.ts";
import { decodeJob } from "./entry.ts";

const codec = msgpackr();

function job(id: string, data: number, replace?: true): NewJob {
  return {
    id,
    data: Uint8Array.of(data),
    priority: 0,
    key: "",
    delay: 0,
    replace,
  };
}

function add(rows: Map<string, Uint8Array>, jobs: NewJob[], now: number): void {
  const store = {
    bytesOf: (name: string) => rows.get(name) ?? null,
    setBytes: (name: string, bytes: Uint8Array) => void rows.set(name, bytes),
  };
  addJobs(store, jobs.map((one) => [one, now]), codec, 1_000);
}

Deno.test("the jobs of an outbox follow those of their queue, and replace one only if they say so", () => {
  const rows = new Map<string, Uint8Array>([
    ["job/a", codec.encode(rowOf(job("a", 0), 7, 1))],
    ["job/b", codec.encode(rowOf(job("b", 0), 3, 1))],
  ]);
  pendingJobs({ codec, wallClock: () => 2 }, 1_000, () => undefined).prepare?.(
    rows,
  );
  const jobs = [job("a", 1), job("c", 2), job("b", 3, true), job("c", 4)];
  add(rows, jobs, 2);
  assertEquals(
    ["a", "b", "c"].map((id) => {
      const { number, data } = decodeJob(
        codec,
        rows.get(`job/${id}`) ?? new Uint8Array(),
      );
      return [number, data?.[0]];
    }),
    [[7, 0], [9, 3], [8, 2]],
  );
});

Deno.test("a job of an outbox takes an id whose job has ended longer ago than keep", () => {
  const ended = { ...rowOf(job("a", 0), 1, 1), ended: 5 };
  for (const [now, data] of [[1_004, 0], [1_005, 1]] as const) {
    const rows = new Map<string, Uint8Array>([["job/a", codec.encode(ended)]]);
    add(rows, [job("a", 1)], now);
    const stored = decodeJob(codec, rows.get("job/a") ?? new Uint8Array());
    assertEquals(stored.data?.[0], data);
  }
});
