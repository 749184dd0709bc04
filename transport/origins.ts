/**
 * Decides which web pages may connect to a node that lets in everybody. A browser opens a WebSocket for
 * any page that its user visits, also to an address of its own machine, and names the page in the header
 * `Origin`. Programs send none.
 */
import type { Address } from "./types.ts";

/** Hosts at which only a server of this machine answers, such as a development server. */
const THIS_MACHINE =
  /^(?:(?:.+\.)?localhost|127(?:\.\d+){3}|0\.0\.0\.0|::1|::ffff:7f[\da-f]{2}:[\da-f]{1,4})$/;

/**
 * Hosts that no owner of a public name can have: IP addresses, short names and reserved domains (RFC 6762,
 * 8375). Any other name can be pointed at this machine after its page has loaded.
 */
const NOT_PUBLIC = /^(?:[\d.]+|.*:.*|[^.]+|.+\.(?:local|internal|home\.arpa))$/;

/**
 * Returns true if a page may connect.
 *
 * @param origin The header `Origin`, or an empty string.
 * @param host The header `Host`.
 * @param address The address of the listener.
 * @param allowed Origins that the program lists; `"*"` stands for all.
 */
export function isAllowedPage(
  origin: string,
  host: string,
  address: Address,
  allowed: readonly string[],
): boolean {
  if (origin === "" || allowed.includes("*")) return true;
  if (allowed.some((each) => originOf(each) === originOf(origin))) return true;
  const page = hostOf(origin);
  // Browsers hide the origin of some pages, with "null". Any site can cause that.
  if (page === null) return false;
  return page === "" && origin.startsWith("file:") ||
    THIS_MACHINE.test(page) ||
    page === hostOf(address) ||
    NOT_PUBLIC.test(page) && page === hostOf(`http://${host}`);
}

/** Returns an origin in the form in which browsers send it. */
function originOf(text: string): string {
  const { protocol, host } = URL.parse(text) ?? {};
  return protocol === undefined ? text : `${protocol}//${host}`;
}

/** Returns the host of a URL in its usual form, without brackets and the dot at the end. */
function hostOf(url: string): string | null {
  const { hostname } = URL.parse(url) ?? {};
  return hostname?.toLowerCase().replace(/^\[|\]$|\.$/g, "") ?? null;
}
