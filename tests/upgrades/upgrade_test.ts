/** Released nodes and current ones in one cluster, as in a rolling upgrade. */
import { assert, assertEquals } from "@std/assert";
import { NodeProcess, type NodeSettings } from "../harness/process.ts";
import { sharedCheckoutOf, VERSIONS } from "../harness/released.ts";

const released = await sharedCheckoutOf("0.1.0");
const version2 = await sharedCheckoutOf("0.2.0");
const version3 = await sharedCheckoutOf("0.3.0");
const ignore = released === null;
const SECRET = "A".repeat(43);
const ROUTERS = ["peer", "hop", "path", "map", "gossip"] as const;

/** Starts a cluster of three nodes, some of them `released`. */
async function mixed(
  settings: NodeSettings,
  released: readonly [boolean, boolean, boolean],
  root: URL = rootOf(),
): Promise<readonly [NodeProcess, NodeProcess, NodeProcess]> {
  const start = (id: string, isReleased: boolean) =>
    new NodeProcess({ ...settings, id }, isReleased ? { root } : {});
  const nodes = [
    start("a", released[0]),
    start("b", released[1]),
    start("c", released[2]),
  ] as const;
  const address = await nodes[0].listen();
  for (const node of nodes.slice(1)) {
    await node.listen();
    await node.order("join", address);
  }
  for (const node of nodes) await node.order("members", 2);
  return nodes;
}

function rootOf(folder: URL | null = released): URL {
  if (folder === null) throw new Error("The released version is missing");
  return folder;
}

/** Versions, each with the routers that it is tried with. */
const MIXES = [
  ...ROUTERS.map((router) => ({ router, version: "0.1.0", root: released })),
  { router: "peer", version: "0.3.0", root: version3 },
  ...await Array.fromAsync(
    VERSIONS.slice(VERSIONS.indexOf("0.4.0")),
    async (version) => ({
      router: "peer" as const,
      version,
      root: await sharedCheckoutOf(version),
    }),
  ),
] as const;

for (const { router, version, root } of MIXES) {
  for (const first of [true, false]) {
    const name = `${
      first ? "one" : "two"
    } of three nodes of ${version} share events, requests and state with the others, ${router}Router()`;
    Deno.test({ name, ignore }, async () => {
      const nodes = await mixed(
        { router, ...router === "peer" && { secret: SECRET } },
        [first, !first, !first],
        rootOf(root),
      );
      try {
        for (const [at, node] of nodes.entries()) {
          await node.order("on", "tick");
          await node.order("on", "job", "workers");
          await node.order("on", `ask.${at}`);
        }
        for (const [at, node] of nodes.entries()) {
          const others = [next(at), next(next(at))].map((one) => `ask.${one}`);
          await node.order("ready", "tick", "job", ...others);
        }
        for (const [at, node] of nodes.entries()) {
          await node.order("emit", "tick", at);
          assertEquals(
            await node.order("request", idAfter(at), `ask.${next(at)}`, at),
            [idAfter(at), at],
          );
          const handled = await node.order("deliver", "job", at);
          assert(Array.isArray(handled) && handled.length === 1);
          await node.order("set", "shared", `from ${at}`, { at });
          await node.order("add", "sum", at + 1);
        }
        for (const node of nodes) {
          await node.order("received", "tick", 2);
          await node.order("sized", "shared", 3);
          await node.order("reached", "sum", 6);
        }
        const hashes = await Promise.all(
          nodes.map((node) => node.order("hash", "shared")),
        );
        assertEquals(new Set(hashes).size, 1);
      } finally {
        for (const node of nodes) await node[Symbol.asyncDispose]();
      }
    });
  }
}

for (const first of [true, false]) {
  const name = `entries expire on a released node "${
    first ? "a" : "b"
  }", which also acknowledges writes`;
  Deno.test({ name, ignore }, async () => {
    const nodes = await mixed({}, [first, !first, false]);
    const [, , current] = nodes;
    try {
      for (const node of nodes) await node.order("sized", "sessions", 0);
      for (const user of ["ann", "bob", "eve"]) {
        await current.order("setFor", "sessions", user, 1, 3_000);
      }
      for (const node of nodes) await node.order("sized", "sessions", 3);
      for (let i = 0; i < 10; i++) {
        await current.order("setForAll", "sessions", "eve", i);
        for (const node of nodes) {
          assertEquals(await node.order("get", "sessions", "eve"), i);
        }
      }
      await current.order("setFor", "sessions", "eve", 1, 3_000);
      // Any node can renew an entry.
      await nodes[0].order("set", "sessions", "ann", 2);
      await current.order("setFor", "sessions", "bob", 2, 600_000);
      for (const node of nodes) {
        await node.order("sized", "sessions", 2);
        await node.order("holds", "sessions", "ann", 2);
        await node.order("holds", "sessions", "bob", 2);
      }
      const hashes = await Promise.all(
        nodes.map((node) => node.order("hash", "sessions")),
      );
      assertEquals(new Set(hashes).size, 1);
    } finally {
      for (const node of nodes) await node[Symbol.asyncDispose]();
    }
  });
}

Deno.test({
  name: "bounded counters keep their limit while a node joins others of 0.2.0",
  ignore,
  async fn() {
    const root = rootOf(version2);
    for (const list of ["a,b,c", "a,b,c,d"]) {
      // The last node either replaces one of the others, or is an additional one.
      const ids = list.split(",");
      const nodes = ids.map((id, i) =>
        new NodeProcess({ id }, i < ids.length - 1 ? { root } : {})
      );
      try {
        const [first] = nodes;
        const address = await first?.listen() ?? "";
        for (const [i, node] of nodes.entries()) {
          if (i > 0) {
            await node.listen();
            await node.order("join", address);
          }
        }
        for (const node of nodes) {
          await node.order("members", ids.length - 1);
        }
        for (const [i, node] of nodes.entries()) {
          const isLast = i === ids.length - 1;
          const replicas = isLast ? ids : ["a", "b", "c"];
          await node.order("share", 100, ...replicas);
        }
        const sold = await Promise.all(nodes.map((node) => node.order("sell")));
        assertEquals(
          sold.reduce((sum: number, one) => sum + Number(one), 0),
          100,
        );
      } finally {
        for (const node of nodes) await node[Symbol.asyncDispose]();
      }
    }
  },
});

Deno.test({
  name: "nodes of 0.2.0 keep entries that others touch, until one deletes them",
  ignore,
  async fn() {
    const root = rootOf(version2);
    const nodes = [
      new NodeProcess({ id: "a" }),
      new NodeProcess({ id: "old" }, { root }),
    ] as const;
    try {
      const [a, old] = nodes;
      const address = await a.listen();
      await old.listen();
      await old.order("join", address);
      for (const node of nodes) await node.order("members", 1);
      for (const node of nodes) await node.order("sized", "sessions", 0);
      await old.order("setFor", "sessions", "ann", 1, 4_000);
      await old.order("set", "sessions", "sign", 1);
      await a.order("holds", "sessions", "ann", 1);
      assertEquals(await a.order("touch", "sessions", "ann", 600_000), true);
      await a.order("setFor", "sessions", "bob", 1, 8_000);
      await old.order("holds", "sessions", "bob", 1);
      // The other entry, which expires later, is gone on both nodes.
      for (const node of nodes) await node.order("sized", "sessions", 2);
      for (const node of nodes) {
        assertEquals(await node.order("get", "sessions", "ann"), 1);
      }
      const touched = a.order("touch", "sessions", "ann", 900_000);
      await old.order("delete", "sessions", "ann");
      await touched;
      for (const node of nodes) await node.order("sized", "sessions", 1);
      const hashes = await Promise.all(
        nodes.map((node) => node.order("hash", "sessions")),
      );
      assertEquals(new Set(hashes).size, 1);
    } finally {
      for (const node of nodes) await node[Symbol.asyncDispose]();
    }
  },
});

Deno.test({
  name: "entries live for their ttl beside a node of 0.2.0 with another clock",
  ignore,
  async fn() {
    const root = rootOf(version2);
    const nodes = [
      new NodeProcess({ id: "a" }),
      new NodeProcess({ id: "b" }),
      new NodeProcess({ id: "old", ahead: 40_000 }, { root }),
    ] as const;
    try {
      const address = await nodes[0].listen();
      for (const node of nodes.slice(1)) {
        await node.listen();
        await node.order("join", address);
      }
      for (const node of nodes) await node.order("members", 2);
      for (const node of nodes) await node.order("sized", "codes", 0);
      const [writer, reader, old] = nodes;
      for (const [name, one] of [["new", writer], ["old", old]] as const) {
        const start = performance.now();
        const assertLived = (): void => {
          const life = performance.now() - start;
          assert(life > 8_000, `"${name}" lived for ${life} ms`);
        };
        await one.order("setFor", "codes", name, 1, 9_000);
        // A stalled node can miss the entry, but not this later write, which stays.
        await one.order("set", "codes", "last", name);
        for (const node of nodes) {
          await node.order("holds", "codes", "last", name);
          if (await node.order("get", "codes", name) !== 1) assertLived();
        }
        await reader.order("sized", "codes", 1);
        assertLived();
      }
    } finally {
      for (const node of nodes) await node[Symbol.asyncDispose]();
    }
  },
});

Deno.test({
  name:
    "a node of 0.2.0 with another clock that opens a map late keeps entries",
  ignore,
  async fn() {
    const root = rootOf(version2);
    const nodes = [
      new NodeProcess({ id: "slow" }),
      new NodeProcess({ id: "old", ahead: 40_000 }, { root }),
      new NodeProcess({ id: "writer" }),
    ] as const;
    try {
      const [slow, old, writer] = nodes;
      const address = await slow.listen();
      for (const node of [old, writer]) {
        await node.listen();
        await node.order("join", address);
      }
      for (const node of nodes) await node.order("members", 2);
      await writer.order("sync", "codes");
      // The old node pulls from "slow" first. Until that answers, it does not pull from the writer.
      slow.signal("SIGSTOP");
      await old.order("sized", "codes", 0);
      await writer.order("request", "old", "met");
      await writer.order("setFor", "codes", "ann", 1, 35_000);
      slow.signal("SIGCONT");
      await old.order("sync", "codes");
      assertEquals(await old.order("get", "codes", "ann"), 1);
      assertEquals([old.log, writer.log], ["", ""]);
    } finally {
      for (const node of nodes) await node[Symbol.asyncDispose]();
    }
  },
});

for (const isReleased of [true, false]) {
  const name = `a ${
    isReleased ? "released" : "current"
  } node with 1,100 names receives events, and others form groups`;
  Deno.test({ name, ignore }, async () => {
    const nodes = await mixed({}, [isReleased, !isReleased, !isReleased]);
    const [many, worker, sender] = nodes;
    try {
      await many.order("on", "tick");
      await many.order("on", "own job", "workers");
      await many.order("onMany", "room.", 1_100);
      await worker.order("on", "job", "workers");
      await sender.order("ready", "tick", "room.1099", "own job", "job");
      await sender.order("emit", "tick", 1);
      await sender.order("emit", "own job", 2);
      assertEquals(await many.order("received", "tick", 1), [1]);
      assertEquals(await many.order("received", "own job", 1), [2]);
      // A released sender would also expect an acknowledgement of the first node.
      if (isReleased) {
        assertEquals(await sender.order("deliver", "job", 3), ["b"]);
      }
    } finally {
      for (const node of nodes) await node[Symbol.asyncDispose]();
    }
  });
}

Deno.test({
  name: "released nodes do not receive copies for an observer",
  ignore,
  async fn() {
    const nodes = await mixed({}, [true, false, false]);
    const [old, observer, sender] = nodes;
    try {
      await observer.order("observe", "copies");
      await old.order("on", ">");
      await observer.order("on", "mark");
      await sender.order("ready", "tick", "mark");
      await old.order("ready", "mark");
      // A node announces observers and handlers together, so the observer is known now.
      const sent = [0, 1, 2, 3, 4, 5];
      for (const i of sent.slice(0, 5)) await sender.order("emit", "tick", i);
      assertEquals(await sender.order("deliver", "tick", 5), ["a"]);
      assertEquals(await observer.order("received", "copies", 6), sent);
      assertEquals(await old.order("received", ">", 6), sent);
      assertEquals(await old.order("deliver", "mark", 6), ["b"]);
      assertEquals(await observer.order("received", "copies", 6), sent);
    } finally {
      for (const node of nodes) await node[Symbol.asyncDispose]();
    }
  },
});

/** Returns the id of the node after the one at a position. */
function idAfter(at: number): string {
  return ["a", "b", "c"][next(at)] ?? "";
}

function next(at: number): number {
  return (at + 1) % 3;
}
