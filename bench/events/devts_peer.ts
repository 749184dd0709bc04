/** Starts the processes of devts for the benchmark. Their program is `devts.ts`. */
import type { CarrierName } from "./carriers.ts";
import { Child, type SpawnOptions } from "../harness/child.ts";
import type { Party, Peer, StartOptions } from "./peer.ts";
import { own } from "../report/versions.ts";

/** This project with its defaults: TCP and msgpackr. */
export const devts: Peer = devtsIn(new URL("./", import.meta.url), "devts");

/** This project with a handler that keeps no bytes, like that of raw TCP. */
export const devtsReusing: Peer = {
  ...devtsIn(new URL("./", import.meta.url), "devts with reuseBytes", [
    "tcp",
    "",
    "reuse",
  ]),
  kinds: ["bytes128", "bytes1k", "bytes64k"],
  requests: false,
};

/** Returns this project over an encrypted carrier, with a shared secret. */
export function devtsOver(carrier: CarrierName, secret: string): Peer {
  const name = `devts ${carrier.toUpperCase()}`;
  return devtsIn(new URL("./", import.meta.url), name, [carrier, secret]);
}

/**
 * Returns the project of another checkout.
 *
 * @param bench The directory of its benchmark.
 */
export function devtsIn(
  bench: URL,
  name: string,
  args: readonly string[] = [],
): Peer {
  const program = new URL("devts.ts", bench);
  return {
    name,
    kinds: ["object128", "bytes128", "bytes1k", "bytes64k"],
    requests: true,
    versions: own,
    start: (processes, subscribers, options) =>
      start(program, { args }, processes, subscribers, options),
  };
}

/**
 * Returns the built package of this project in another runtime.
 *
 * @param command The command that runs a program, such as `node`.
 */
export function devtsOn(command: string): Peer {
  const program = new URL("../peers/programs/devts.ts", import.meta.url);
  const options = { runtime: [command], flags: [] };
  return {
    ...devts,
    name: `devts on ${command.slice(command.lastIndexOf("/") + 1)}`,
    start: (processes, subscribers, pinned) =>
      start(program, options, processes, subscribers, pinned),
  };
}

async function start(
  program: URL,
  spawning: SpawnOptions,
  processes: AsyncDisposableStack,
  subscribers: number,
  { pinned = false }: StartOptions = {},
): Promise<Party> {
  const spawn = (processor: number) =>
    processes.use(
      new Child(program, { ...spawning, ...(pinned && { processor }) }),
    );
  const party = {
    publisher: spawn(0),
    subscribers: Array.from({ length: subscribers }, () => spawn(1)),
  };
  const address = (await party.publisher.ask("listen")).text("address");
  const ids: string[] = [];
  for (const subscriber of party.subscribers) {
    ids.push((await subscriber.ask("listen")).text("id"));
    await subscriber.ask("join", { address });
  }
  const linked = await party.publisher.ask("linked", {
    nodes: subscribers,
    server: ids[0] ?? "",
  });
  if (linked.number("nodes") !== subscribers) {
    throw new Error("Not all subscribers joined");
  }
  return party;
}
