import type { Address } from "./types.ts";

/** Host and port in the runtime's form, without brackets around IPv6. */
export interface HostPort {
  readonly hostname: string;
  readonly port: number;
}

const NAME = /^[A-Za-z0-9_.-]+$/;
const BRACKETED = /^\[([0-9A-Fa-f:.]+(?:%[A-Za-z0-9_.-]+)?)\]$/;

/** Separator and scheme of a second address in the same string. */
const SEVERAL = /[\s,;]+[a-z][a-z0-9+.-]*:\/\//i;

/**
 * Parses `scheme://host:port`. Ignores surrounding spaces, the case of the scheme and a
 * trailing slash.
 *
 * @throws {TypeError} If the address is malformed; the message shows the expected form.
 */
export function parseHostPort(address: Address, scheme: string): HostPort {
  const fail = (detail: string): never => {
    throw new TypeError(
      `Cannot parse address "${address}": ${detail}; the form is "${scheme}://host:port", such as "${scheme}://127.0.0.1:7946" or "${scheme}://[::1]:7946"`,
    );
  };
  const prefix = `${scheme}://`;
  const typed = address.trim();
  if (SEVERAL.test(typed)) {
    fail("it has several addresses; pass them one by one");
  }
  if (typed.slice(0, prefix.length).toLowerCase() !== prefix) {
    fail(`it does not start with "${prefix}"`);
  }
  const rest = typed.slice(prefix.length).replace(/\/$/, "");
  const colon = rest.lastIndexOf(":");
  if (colon < 0 || rest.endsWith("]")) fail("the port is missing");
  return {
    hostname: parseHost(rest.slice(0, colon), fail),
    port: parsePort(rest.slice(colon + 1), fail),
  };
}

/** Returns the address of a listener, with the port that the system chose. */
export function withPort(address: Address, port: number): Address {
  const typed = address.trim();
  const end = typed.indexOf(":");
  const host = typed.slice(end, typed.lastIndexOf(":"));
  return `${typed.slice(0, end).toLowerCase()}${host}:${port}`;
}

function parseHost(host: string, fail: (detail: string) => never): string {
  const bracketed = BRACKETED.exec(host)?.[1];
  if (bracketed?.includes(":")) return bracketed;
  if (host === "") return fail("the host is missing");
  if (host.includes(":")) return fail("an IPv6 host needs brackets");
  if (!NAME.test(host)) return fail(`"${host}" is not a host name`);
  return host;
}

function parsePort(port: string, fail: (detail: string) => never): number {
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65535) {
    return fail(`"${port}" is not a port from 0 to 65535`);
  }
  return Number(port);
}
