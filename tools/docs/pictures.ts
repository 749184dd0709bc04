// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno task pictures` draws the pictures of the documentation from simulated clusters. The same
 * code always draws the same pictures. `examples/tests/_dashboard.ts` takes the picture of the dashboard.
 *
 * @module
 */

import { runSvg } from "./run_picture.ts";
import { type AnyEvents, Node } from "@devts/node";
import { map, type ReplicatedMap } from "@devts/node/state";
import {
  checkHistory,
  type History,
  type ScriptStep,
  simulatedParts,
  simulateStore,
} from "@devts/node/testing";
import type { NodeId } from "@devts/routing";
import { mapRouter } from "@devts/routing/map";
import { topologySvg } from "@devts/routing/picture";
import { swim } from "@devts/routing/swim";
import {
  sealedAsync,
  seededRandom,
  type VirtualMachine,
  VirtualNetwork,
} from "@devts/routing/testing";
import { ConnectionError } from "@devts/transport";

/** Links of two networks without a route between them, and of one node that is in both. */
const LINKS: readonly (readonly [NodeId, NodeId])[] = [
  ["ada", "bob"],
  ["ada", "cyd"],
  ["bob", "cyd"],
  ["bob", "dan"],
  ["cyd", "eve"],
  ["dan", "eve"],
  ["dan", "gus"],
  ["dan", "bridge"],
  ["eve", "bridge"],
  ["bridge", "fay"],
  ["bridge", "hal"],
  ["fay", "ivy"],
  ["hal", "ivy"],
  ["hal", "joe"],
  ["ivy", "kim"],
  ["joe", "kim"],
  ["kim", "leo"],
  ["joe", "max"],
];
/** A slow link, with its latency in each direction, in ms. */
const SLOW = { from: "eve", to: "bridge", latency: 40 } as const;

/** Pictures by their names in `docs/`. */
export const PICTURES: Readonly<Record<string, () => Promise<string>>> = {
  "route.svg": () =>
    sealedAsync(async () => await route(), { random: seededRandom(1) }),
};

/** Pictures of runs, whose details may change with each version of the code. */
export const RUNS: Readonly<Record<string, () => Promise<string>>> = {
  "partition.svg": partition,
};

/** Draws the topology as a node with `mapRouter()` knows it, with left, failed and suspected nodes. */
async function route(): Promise<string> {
  const network = new VirtualNetwork({ seed: 1, latency: 2 });
  const { clock } = network;
  const nodes = new Map<NodeId, Node>();
  for (const id of new Set(LINKS.flat())) {
    network.machine(id, {
      connectionError: ConnectionError,
      start: (machine) => nodes.set(id, boot(machine)),
    });
  }
  const { from, to, latency } = SLOW;
  network.shape({ latency }, { from, to });
  network.shape({ latency }, { from: to, to: from });
  for (const [a, b] of LINKS) nodes.get(a)?.join(`virtual://${b}`);
  const ada = nodes.get("ada");
  if (ada === undefined) throw new Error('There is no node "ada"');
  await clock.passUntil(() => ada.members.size === nodes.size - 1);
  await clock.pass(60_000);
  nodes.get("leo")?.close();
  network.play([{ at: 0, do: "crash", node: "gus", how: "silence" }]);
  await clock.passUntil(() => ada.explain("gus").state === "failed");
  network.play([{ at: 0, do: "crash", node: "max", how: "silence" }]);
  await clock.passUntil(() => ada.explain("max").state === "suspect");
  const [path] = ada.explain("kim").ways;
  return topologySvg(ada.topology(), {
    title: 'The network as "ada" knows it, and the route of a message to "kim"',
    route: path?.nodes ?? [],
  });
}

function boot(machine: VirtualMachine): Node {
  const node = new Node<AnyEvents>({
    ...simulatedParts(machine),
    router: mapRouter({ links: 0 }),
    membership: swim(),
  });
  node.listen(`virtual://${machine.id}`);
  return node;
}

/** Duration of the drawn run in ms. The network is partitioned for 15 s of it. */
const RUN = 40_000;
const CUT = { from: 8_000, to: 23_000, below: 2 } as const;
const KEY = "colour";

/** Draws the values of one key on all nodes before, during and after a partition. */
async function partition(): Promise<string> {
  const nodes = ["n0", "n1", "n2", "n3", "n4"];
  const script: ScriptStep[] = [{
    at: CUT.from,
    do: "cut",
    from: nodes.slice(0, CUT.below),
    to: nodes.slice(CUT.below),
    for: CUT.to - CUT.from,
  }];
  for (let at = 0; at < RUN; at += 100) {
    for (const node of nodes) script.push({ at, do: "read", node, key: KEY });
  }
  for (let at = 1_000; at < RUN; at += 4_000) {
    script.push({ at, do: "write", node: "n0", key: KEY });
    script.push({ at: at + 2_000, do: "write", node: "n3", key: KEY });
  }
  let history: History = [];
  const report = await simulateStore<ReplicatedMap<string>>({
    nodes: nodes.length,
    seed: 1,
    script,
  }, {
    start: ({ createNode, ids }) =>
      createNode().use("kv", map<string>({ replicas: ids.length })),
    write: (kv, key, value) => kv.set(key, value, { durability: "quorum" }),
    read: (kv, key) => kv.get(key),
    version: (kv, key) => kv.version(key),
    check(all) {
      checkHistory(all);
      history = all;
    },
  });
  if (report.failure !== null) throw report.failure.error;
  const first = history[0]?.invoked ?? 0;
  return runSvg({
    title: "One key on five nodes during a partition",
    note:
      "Clients write on n0 and n3 in turn, and read on all nodes. The bars show the values that they read",
    nodes,
    history: history.map((one) => ({
      ...one,
      invoked: one.invoked - first,
      returned: one.returned === null ? null : one.returned - first,
    })),
    cut: CUT,
    length: RUN,
  });
}

if (import.meta.main) {
  for (const [name, draw] of Object.entries({ ...PICTURES, ...RUNS })) {
    const file = new URL(`../../docs/${name}`, import.meta.url);
    await Deno.writeTextFile(file, await draw());
    console.log(`docs/${name}`);
  }
}
