/**
 * Compares how many values per second change by compare-and-set: through voters, Redis, etcd and
 * JetStream. The programs are `registers_node.ts` and `change_*.ts` in `peers/programs/`.
 */
import { Child } from "../harness/child.ts";
import { median } from "../report/figures.ts";
import { newFolder } from "../harness/folder.ts";
import { startBroker, startRedisServer } from "../peers/broker.ts";
import { installPackages, installServer } from "../peers/install.ts";
import { startPeer } from "../peers/program.ts";
import type { Scenario, ScenarioOptions } from "./scenario.ts";
import { freePort } from "../../tools/runner/_ports.ts";

const TURNS = 5;
/** Duration of a turn, in ms. */
const DURATION = 1_000;
const VOTERS = ["a", "b", "c"];

/** Values that change by condition, beside other systems that let processes agree. */
export const registers: readonly Scenario[] = [1, 64].map((callers) => ({
  name: `changes by condition, ${callers} ${
    callers === 1 ? "caller" : "callers"
  }, beside Redis, etcd and JetStream`,
  measure: (options) => measure(callers, options),
}));

/** Starts a system, and returns the program that calls it. */
type Start = (stack: AsyncDisposableStack, folder: string) => Promise<Child>;

const SYSTEMS: Readonly<Record<string, Start>> = {
  "3 voters": startVoters,
  Redis: startRedis,
  "3 etcd": startEtcd,
  JetStream: startJetStream,
};

async function measure(
  callers: number,
  { progress }: ScenarioOptions,
): Promise<string> {
  await installPackages();
  await using stack = new AsyncDisposableStack();
  const folder = await newFolder(stack);
  const systems: { name: string; program: Child; rates: number[] }[] = [];
  for (const [name, start] of Object.entries(SYSTEMS)) {
    systems.push({ name, program: await start(stack, folder), rates: [] });
  }
  // With one caller at a time, the runtimes would compile the code too late.
  for (const { program } of systems) {
    await program.ask("change", { callers: 64, ms: 2 * DURATION });
  }
  for (let turn = 1; turn <= TURNS; turn++) {
    for (const { program, rates } of systems) {
      const result = await program.ask("change", { callers, ms: DURATION });
      rates.push(result.number("rate"));
    }
    progress(`turn ${turn} of ${TURNS}`);
  }
  return systems
    .map(({ name, rates }) => `${name} ${Math.round(median(rates))}/s`)
    .join("; ");
}

function startNode(stack: AsyncDisposableStack, id: string): Child {
  const program = new URL("./registers_node.ts", import.meta.url);
  return stack.use(new Child(program, { args: [id] }));
}

async function startVoters(
  stack: AsyncDisposableStack,
  folder: string,
): Promise<Child> {
  const nodes = VOTERS.map((id) => startNode(stack, id));
  let first: string | undefined;
  for (const node of nodes) {
    const address = (await node.ask("listen")).text("address");
    if (first !== undefined) await node.ask("join", { address: first });
    first ??= address;
  }
  const voters = VOTERS.join(" ");
  for (const [i, node] of nodes.entries()) {
    await node.ask("vote", { voters, file: `${folder}/${i}.db` });
  }
  await Promise.all(nodes.map((node) => node.ask("ready")));
  const [program] = nodes;
  if (program === undefined) throw new Error("There is no voter");
  return program;
}

async function startJetStream(
  stack: AsyncDisposableStack,
  folder: string,
): Promise<Child> {
  const port = freePort();
  await startBroker(stack, {
    command: await installServer("nats-server"),
    args: [
      ...["-js", "-sd", `${folder}/nats`],
      ...["-a", "127.0.0.1", "-p", `${port}`],
    ],
    log: "stderr",
    ready: /Server is ready/,
  });
  const program = startNode(stack, "nats");
  await program.ask("nats", { address: `nats://127.0.0.1:${port}` });
  await program.ask("ready");
  return program;
}

async function startRedis(stack: AsyncDisposableStack): Promise<Child> {
  const server = await installServer("redis-server");
  const { port } = await startRedisServer(stack, server, true);
  const program = stack.use(startPeer("change_redis.ts"));
  await program.ask("connect", { port });
  return program;
}

async function startEtcd(
  stack: AsyncDisposableStack,
  folder: string,
): Promise<Child> {
  const command = await installServer("etcd");
  const members = ["a", "b", "c"].map((name) => ({
    name,
    peer: `http://127.0.0.1:${freePort()}`,
    client: `http://127.0.0.1:${freePort()}`,
  }));
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join();
  await Promise.all(members.map(({ name, peer, client }) =>
    startBroker(stack, {
      command,
      args: [
        ...["--name", name, "--data-dir", `${folder}/etcd-${name}`],
        ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
        ...["--listen-client-urls", client, "--advertise-client-urls", client],
        ...["--initial-cluster", cluster, "--log-outputs", "stderr"],
        "--logger=zap",
      ],
      log: "stderr",
      ready: /serving client traffic/,
    })
  ));
  const program = stack.use(startPeer("change_etcd.ts"));
  await program.ask("connect", { address: members[0]?.client ?? "" });
  return program;
}
