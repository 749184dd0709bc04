import { assertEquals, assertRejects } from "@std/assert";
import type { Address } from "@devts/transport";
import { listenEverywhere, type System } from "./default_listeners.ts";

const LINUX: System = { platform: "linux", isDeno: true };
const MAC: System = { platform: "darwin", isDeno: true };
const WINDOWS: System = { platform: "win32", isDeno: true };

/**
 * Starts servers one after another, and returns the hosts, ports and warnings of each. Only the same host and port
 * conflict, as on macOS and Windows. The free ports are 1, 2 and so on.
 */
async function start(
  count: number,
  system: System,
  refused: RegExp = /^$/,
): Promise<string[][]> {
  const servers: string[][] = [];
  let port = 0;
  while (servers.length < count) {
    const own: string[] = [];
    const listen = (address: Address): Promise<Address> => {
      const place = address.replace("tcp://", "");
      if (refused.test(place) || servers.flat().includes(place)) {
        return Promise.reject(new Error(`Cannot listen on ${place}`));
      }
      own.push(place.replace(/:0$/, () => `:${++port}`));
      return Promise.resolve(`tcp://${own.at(-1)}`);
    };
    await listenEverywhere(listen, "tcp", (text) => own.push(text), system);
    servers.push(own);
  }
  return servers;
}

Deno.test("Deno on Windows listens for IPv6 and for IPv4, on one port", async () => {
  assertEquals(await start(2, WINDOWS), [
    ["[::]:7946", "0.0.0.0:7946"],
    ["[::]:1", "0.0.0.0:1"],
  ]);
});

Deno.test("Deno on Windows warns if another program has the cluster port for IPv4", async () => {
  assertEquals(await start(1, WINDOWS, /^0\.0\.0\.0:7946/), [
    ["[::]:7946", "accepts only IPv6: Cannot listen on 0.0.0.0:7946"],
  ]);
});

Deno.test("a second server does not take IPv4 from the first one", async () => {
  for (const system of [MAC, { ...WINDOWS, isDeno: false }]) {
    assertEquals(await start(2, system), [["[::]:7946"], ["[::]:1"]]);
  }
});

Deno.test("on Linux, a server keeps the cluster port if another program has it only for IPv6", async () => {
  assertEquals(await start(1, LINUX, /^\[::\]:7946/), [["0.0.0.0:7946"]]);
});

Deno.test("without IPv6, servers listen for IPv4", async () => {
  for (const system of [LINUX, MAC, WINDOWS]) {
    assertEquals(await start(2, system, /^\[/), [
      ["0.0.0.0:7946"],
      ["0.0.0.0:1"],
    ]);
  }
});

Deno.test("if every address is refused, the last reason is thrown", async () => {
  await assertRejects(() => start(1, WINDOWS, /./), Error, "on 0.0.0.0:0");
});
