/** Where a node listens if `start` gets no address. */
import type { Address } from "@devts/transport";
import { reasonOf } from "../errors.ts";
import { withHost } from "./address.ts";

/** The cluster port, unless it is in use. */
export const PORT = 7946;

/** Listens on an address, and resolves to it with its port. */
type Listen = (address: Address) => Promise<Address>;

/** What decides how a listener on `[::]` treats IPv4. */
export interface System {
  /** The value of `process.platform`. */
  readonly platform: string | undefined;
  readonly isDeno: boolean;
}

/** Listens on the cluster port of the loopback interface, or else on any free one. */
export function listenOnLoopback(
  listen: Listen,
  scheme: string,
): Promise<void> {
  return listenOnFirst(listen, scheme, [`127.0.0.1:${PORT}`, "127.0.0.1:0"]);
}

/** Listens on the cluster port of all interfaces, or else on any free one. */
export function listenEverywhere(
  listen: Listen,
  scheme: string,
  warn: (text: string) => void,
  { platform, isDeno }: System = {
    platform: globalThis.process?.platform,
    isDeno: globalThis.process?.versions?.deno !== undefined,
  },
): Promise<void> {
  // `[::]` also accepts IPv4, but some containers have no IPv6. Other systems than Linux let `0.0.0.0` share
  // a port with `[::]`, so a second server would take the IPv4 connections of the first one.
  const places = platform === "linux"
    ? [`[::]:${PORT}`, `0.0.0.0:${PORT}`, "[::]:0", "0.0.0.0:0"]
    : [`[::]:${PORT}`, "[::]:0", `0.0.0.0:${PORT}`, "0.0.0.0:0"];
  // Deno keeps the default of Windows, where `[::]` accepts only IPv6.
  const isIpv6Only = isDeno && platform === "win32";
  const listenOnBoth: Listen = async (address) => {
    const bound = await listen(address);
    const ipv4 = withHost(bound, "0.0.0.0");
    if (ipv4 === bound) return bound;
    return await listen(ipv4).catch((error) => {
      warn(`accepts only IPv6: ${reasonOf(error)}`);
      return bound;
    });
  };
  return listenOnFirst(isIpv6Only ? listenOnBoth : listen, scheme, places);
}

async function listenOnFirst(
  listen: Listen,
  scheme: string,
  places: readonly string[],
): Promise<void> {
  let failure: unknown;
  for (const place of places) {
    try {
      return void await listen(`${scheme}://${place}`);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
}
