/** Sends commands to all servers of a setup. */
import type { Child } from "../harness/child.ts";
import { median } from "../report/figures.ts";
import type { Named, Values } from "../harness/values.ts";
import type { Turn } from "./work.ts";

export type Servers = readonly Child[];

/** Number of callers of all servers together. */
export const CALLERS = 64;

/** Resolves to the duration of a function, in ms. */
export async function timed(
  run: () => Promise<unknown>,
): Promise<{ time: number }> {
  const begin = performance.now();
  await run();
  return { time: performance.now() - begin };
}

/** Sends a command to all servers at the same time. */
export function askAll(
  servers: Servers,
  verb: string,
  args: Named = {},
): Promise<Values[]> {
  return Promise.all(servers.map((server) => server.ask(verb, args)));
}

/** Sends a command to all servers, and resolves to the sum of their counts. */
export async function sumOf(servers: Servers, verb: string): Promise<number> {
  return (await askAll(servers, verb))
    .reduce((sum, answer) => sum + answer.number("count"), 0);
}

/** Returns the share of server `i`. The shares add up to `total`. */
export function shareOf(total: number, i: number, { length }: Servers): number {
  return Math.floor((total + i) / length);
}

/** Shares `count` operations and their callers between the servers, which run a command at the same time. */
export function spread(
  servers: Servers,
  verb: string,
  count: number,
  args: Named = {},
  callers = CALLERS,
): Promise<unknown> {
  return Promise.all(
    servers.map((server, i) =>
      server.ask(verb, {
        ...args,
        count: shareOf(count, i, servers),
        callers: shareOf(callers, i, servers),
      })
    ),
  );
}

/** Makes calls on all servers at the same time. */
export function call(
  servers: Servers,
  feature: string,
  count: number,
  callers?: number,
): Promise<unknown> {
  return spread(servers, "call", count, { feature }, callers);
}

/** Makes timed calls, on one server after the other. */
export async function oneByOne(
  servers: Servers,
  args: Named,
  count: number,
): Promise<void> {
  for (const [i, server] of servers.entries()) {
    await server.ask("time", { ...args, count: shareOf(count, i, servers) });
  }
}

/** Resolves to the median of the timed calls since the last time. */
export async function latency(servers: Servers): Promise<Turn> {
  const all = (await askAll(servers, "latencies"))
    .flatMap((answer) => answer.text("all").split(" ").filter(Boolean));
  return { latency: median(all.map(Number)) };
}

/** Throws unless the system has stored exactly the writes that the servers have made. */
export async function checkWrites(servers: Servers): Promise<void> {
  const written = await sumOf(servers, "written");
  const stored = (await servers[0]?.ask("stored"))?.number("count");
  if (stored !== written) {
    throw new Error(`${stored} writes are stored instead of ${written}`);
  }
}

/** Sends a command to one server after the other, and resolves to the mean of the medians that they return. */
export async function meanOfMedians(
  servers: Servers,
  verb: string,
  args: Named,
): Promise<Turn> {
  const begin = performance.now();
  let sum = 0;
  for (const server of servers) {
    sum += (await server.ask(verb, args)).number("median");
  }
  return { latency: sum / servers.length, time: performance.now() - begin };
}
