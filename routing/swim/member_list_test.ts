import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "../common/random.ts";
import type { MemberEntry } from "./member_entry.ts";
import { MemberList } from "./member_list.ts";
import type { Peer } from "../types.ts";

function peer(id: string, incarnation = 7): Peer {
  return { id, incarnation, addresses: [`virtual://${id}`] };
}

/** Adds a member that was heard. */
function add(memberList: MemberList, announced: Peer): MemberEntry {
  const entry = memberList.add(announced);
  memberList.markHeard(entry);
  return entry;
}

Deno.test("MemberList.next() returns each member once per round", () => {
  const memberList = new MemberList(seededRandom(3));
  const ids = Array.from({ length: 20 }, (_, i) => `n${i}`);
  for (const id of ids) add(memberList, peer(id));
  const turns = [0, 1, 2].map(() => ids.map(() => memberList.next()?.id ?? ""));
  for (const turn of turns) assertEquals([...turn].sort(), [...ids].sort());
  assert(turns[1]?.join() !== turns[2]?.join(), "the order changes");
});

Deno.test("MemberList.next() returns new members in the same round, and no removed ones", () => {
  const memberList = new MemberList(seededRandom(3));
  for (const id of ["a", "b", "c"]) add(memberList, peer(id));
  const removed = memberList.get("b");
  assert(removed !== undefined);
  memberList.remove(removed);
  add(memberList, peer("d"));
  const turn = [memberList.next(), memberList.next(), memberList.next()];
  assertEquals(turn.map((entry) => entry?.id).sort(), ["a", "c", "d"]);
  assertEquals([...memberList.members.keys()], ["a", "c", "d"]);
});

Deno.test("MemberList keeps little of removed members", () => {
  const memberList = new MemberList(seededRandom(3));
  add(memberList, peer("a"));
  for (let i = 0; i < 10_000; i++) {
    memberList.remove(add(memberList, peer(`n${i}`)));
  }
  let calls = 0;
  while (memberList.next()?.id !== "a") calls++;
  assert(calls === 0, "removed members take no turn");
  assertEquals([memberList.size, memberList.members.size], [1, 1]);
});

Deno.test("MemberList.pickRandom() offers different members until enough are taken", () => {
  const memberList = new MemberList(seededRandom(3));
  assertEquals(taken(memberList, 3, () => true), []);
  for (const id of ["a", "b", "c", "d", "e"]) add(memberList, peer(id));
  const three = taken(memberList, 3, () => true);
  assertEquals([three.length, new Set(three).size], [3, 3]);
  assertEquals(taken(memberList, 9, () => true).sort(), [
    "a",
    "b",
    "c",
    "d",
    "e",
  ]);
  assertEquals(taken(memberList, 2, (id) => id === "d"), ["d"]);
});

function taken(
  memberList: MemberList,
  count: number,
  always: (id: string) => boolean,
): string[] {
  const ids: string[] = [];
  memberList.pickRandom(count, ({ id }) => {
    if (!always(id)) return false;
    ids.push(id);
    return true;
  });
  return ids;
}

Deno.test("MemberList.digest depends on the members, not on their order", () => {
  const one = new MemberList(seededRandom(1));
  const other = new MemberList(seededRandom(2));
  for (const id of ["a", "b", "c"]) add(one, peer(id));
  for (const id of ["c", "x", "a"]) add(other, peer(id));
  assert(one.digest !== other.digest);
  const x = other.get("x");
  assert(x !== undefined);
  other.remove(x);
  const b = add(other, peer("b", 1));
  assert(one.digest !== other.digest);
  other.replace(b, peer("b"));
  assertEquals(one.digest, other.digest);
});

Deno.test("MemberList has a separate probe order for members that were never heard", () => {
  const memberList = new MemberList(seededRandom(3));
  add(memberList, peer("a"));
  for (const id of ["x", "y", "z"]) memberList.add(peer(id), ["a", "b"]);
  assertEquals([memberList.size, memberList.routed], [4, 1]);
  const heard = ["a", "x"].map((one) =>
    memberList.countHeard((id) => id === one)
  );
  assertEquals(heard, [1, 0]);
  assertEquals([memberList.next(), memberList.next()].map((one) => one?.id), [
    "a",
    "a",
  ]);
  const turn = Array.from({ length: 4 }, () => memberList.nextUnheard()?.id);
  assertEquals(turn, ["x", "y", "z", "x"]);
  assertEquals(memberList.anyHeard()?.id, "a");
  const y = memberList.get("y");
  assert(y !== undefined);
  memberList.markHeard(y);
  assertEquals(
    [memberList.routed, memberList.routeless, y.isRouteless],
    [2, 2, false],
  );
  assertEquals(memberList.withdrawReports("a"), []);
  assertEquals(memberList.withdrawReports("b").map(({ id }) => id).sort(), [
    "x",
    "z",
  ]);
});
