/**
 * Resolves a host name to all of its IP addresses, so that a caller can dial each of
 * them.
 */
import type { HostPort } from "./address.ts";
import type { HostAddress } from "./types.ts";

/**
 * Returns the IP addresses of a host, in the order of the system. Returns none for an IP
 * address or a name that does not resolve, and none if the program may connect only to
 * the name: connecting to its addresses would prompt for a permission.
 */
export async function resolveHost(
  { hostname, port }: HostPort,
): Promise<readonly HostAddress[]> {
  try {
    if (isIp(hostname) || !mayConnect(hostname)) return [];
    // Bundlers for pages fail or misplace an import, also a dynamic one. It is loaded on demand, as
    // it loads `node:stream`, which slows down promises in Deno.
    const { process } = globalThis;
    const { lookup } = process.getBuiltinModule("node:dns/promises");
    const found = await lookup(hostname, { all: true });
    return [...new Set(found.map(({ address }) => address))]
      .filter((ip) => mayConnect(ip.includes(":") ? `[${ip}]` : ip, port))
      .map((ip) => ({ host: hostname, ip }));
  } catch {
    return []; // connecting to the name reports the error
  }
}

/** Returns the resolved IP address if it belongs to this host, or else the host. */
export function hostToDial(hostname: string, at?: HostAddress): string {
  return at?.host === hostname ? at.ip : hostname;
}

/** Returns true if a host is an IP address, without brackets. */
export function isIp(hostname: string): boolean {
  return hostname.includes(":") || /^[\d.]+$/.test(hostname);
}

function mayConnect(host: string, port?: number): boolean {
  if (typeof Deno === "undefined") return true;
  const where = port === undefined ? host : `${host}:${port}`;
  const { state } = Deno.permissions.querySync({ name: "net", host: where });
  return state === "granted";
}
