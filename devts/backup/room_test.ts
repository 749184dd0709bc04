import { assertEquals, assertThrows } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { whyTooLarge } from "@devts/node/objects/internal";
import { rulesOf } from "../jobs/options.ts";
import { coldRules } from "../jobs/owner/long/cold_rules.ts";
import { rowOf } from "../jobs/messages.ts";
import { CANCELLED } from "../jobs/rows.ts";
import { LargeKeys } from "./large_keys.ts";
import { Room } from "./room.ts";

const codec = msgpackr();
const MIB = 2 ** 20;
const LIMIT = { why: "it has replicas", backlog: 100, maxWhole: 8 * MIB };

/** Returns jobs of almost 1 MiB. Those with an error have failed. */
function jobs(count: number, error = ""): [string, Uint8Array][] {
  const data = new Uint8Array(MIB - 1_000);
  const row = rowOf({ id: "", data, priority: 0, key: "", delay: 0 }, 1, 1);
  const bytes = codec.encode(
    error ? { ...row, state: "failed", ended: 1, error } : row,
  );
  return Array.from({ length: count }, (_, n) => [`job/${error}${n}`, bytes]);
}

/** Checks a queue in one piece against a cluster with a limit. */
function check(
  isPartial: boolean,
  rows: [string, Uint8Array][],
  changes: [string, Uint8Array][] = [],
): void {
  const piece = {
    ...{
      key: "queue",
      number: 0,
      isLast: true,
      isPartial,
      alarm: 0,
      backlog: 1,
    },
    ...{ rows: new Map(rows), changes: new Map(changes) },
  };
  const [room, large] = [new Room(codec), new LargeKeys()];
  room.add({ feature: "mails/jobs", entries: [], piece });
  large.add(piece, 0);
  room.check(
    { name: "mails/jobs", limit: LIMIT, takesPieces: true },
    large.complete.values(),
  );
}

Deno.test("a long queue must fit into memory as for a move, with its changes", () => {
  check(true, jobs(8, "no"));
  assertThrows(
    () => check(true, jobs(8, "no"), jobs(1)),
    Error,
    '"mails/jobs" takes 9 MiB, and this cluster holds 8 MiB: it has replicas',
  );
  assertThrows(() => check(true, jobs(3, CANCELLED)), Error, "holds 8 MiB");
});

Deno.test("a queue that was whole is refused only if the cluster would delete jobs", () => {
  check(false, [...jobs(8), ...jobs(9, "no"), ...jobs(2, CANCELLED)]);
  assertThrows(() => check(false, jobs(3, CANCELLED)), Error, "holds 8 MiB");
});

Deno.test("a move to several replicas counts cancelled jobs as a restore does", () => {
  const rules = coldRules(codec, rulesOf({}));
  const why = (cancelled: number): string | null =>
    whyTooLarge(rules, cancelled, () => codec.encode({ bytes: { cancelled } }));
  assertEquals(
    [why(64 * MIB), why(65 * MIB)],
    [null, "takes 260 MiB, and several replicas hold 256 MiB"],
  );
});
