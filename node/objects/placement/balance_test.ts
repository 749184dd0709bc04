import { assert, assertEquals } from "@std/assert";
import { Balance } from "./balance.ts";
import { nodeOf, placement } from "./table.ts";

/** Servers, each with the names of its features and its own balance. */
class Cluster {
  readonly servers = new Map<string, readonly string[]>();
  readonly owners = new Map<string, string>();

  /** Lets all servers act at once until none does, and returns the number of moves. */
  settle(): number {
    for (let moves = 0;;) {
      const changes = [...this.servers].flatMap(([id, names]) => {
        const balance = new Balance();
        for (const name of names) {
          const servers = [...this.servers.keys()].filter((id) =>
            this.servers.get(id)?.includes(name)
          ).sort();
          const [ranked = []] = placement(
            servers.map((id) => `${id}#1`),
            1,
            Infinity,
            name,
          );
          balance.update(name, {
            owner: this.owners.get(name) ?? "",
            servers,
            candidates: ranked.map(nodeOf),
          });
        }
        return names.map((name) => [name, balance.ownerOf(name)] as const)
          .filter(([name, next]) => {
            const owner = this.owners.get(name) ?? "";
            return this.servers.has(owner)
              ? owner === id && next !== id
              : next === id;
          });
      });
      if (changes.length === 0) return moves;
      for (const [name, owner] of changes) this.owners.set(name, owner);
      moves += changes.length;
      assert(moves < 1_000, "features move back and forth");
    }
  }

  /** Returns the numbers of the features with a prefix that the servers own, sorted. */
  shares(prefix = ""): number[] {
    return Array.from(
      this.servers.keys(),
      (id) =>
        [...this.owners].filter(([name, owner]) =>
          owner === id && name.startsWith(prefix)
        ).length,
    ).sort();
  }
}

const WORDS = [..."abcdefghijkl"];

Deno.test("any names spread evenly, and a deploy moves only what it must", () => {
  const cluster = new Cluster();
  for (const id of "123") cluster.servers.set(id, WORDS);
  assertEquals([cluster.settle(), cluster.shares()], [12, [4, 4, 4]]);
  for (const id of "123") {
    cluster.servers.set(`new ${id}`, WORDS);
    assertEquals([cluster.settle(), cluster.shares()], [3, [3, 3, 3, 3]]);
    cluster.servers.delete(id);
    assertEquals([cluster.settle(), cluster.shares()], [3, [4, 4, 4]]);
  }
});

Deno.test("each family spreads, also if one server has taken all", () => {
  const cluster = new Cluster();
  const names = WORDS.flatMap((word) => [..."0123"].map((n) => `${word}-${n}`));
  cluster.servers.set("1", names);
  cluster.settle();
  for (const id of "234") cluster.servers.set(id, names);
  assertEquals(cluster.settle(), 36);
  for (const word of WORDS) assertEquals(cluster.shares(word), [1, 1, 1, 1]);
});

Deno.test("servers with different features agree, and come to rest", () => {
  const cluster = new Cluster();
  for (
    const [id, names] of Object.entries({
      1: "abcxyz",
      2: "defxyzv",
      3: "ghixyzv",
    })
  ) {
    cluster.servers.set(id, [...names]);
    cluster.settle();
  }
  assertEquals(cluster.shares(), [4, 4, 5]);
});
