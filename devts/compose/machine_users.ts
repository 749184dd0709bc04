/**
 * Keeps the other users of a machine out of a node without a secret. Linux lists the owner of each socket, so the nodes
 * of one user need no file and no setup, and a peer needs no permission to be admitted.
 */
import process from "node:process";
import { isCommandId, propertiesOf } from "@devts/node/internal";
import type { Refusal } from "@devts/protocol";
import type { Connection } from "@devts/transport";

const TABLES = ["/proc/net/tcp", "/proc/net/tcp6"] as const;
/** Number of searches for a socket. The kernel can skip a row while others change. */
const SEARCHES = 3;
const ROOT = "0";
const ESTABLISHED = "01";
const LOOPBACK = /^(?:tcp|tls):\/\/(?:127\.|\[::1\]|\[::ffff:127\.)/;
/** Errors that a peer can cause, and which therefore must not turn the check off. */
const EXHAUSTED: readonly unknown[] = ["EMFILE", "ENFILE", "ENOMEM"];
const UNKNOWN: Refusal = {
  code: "busy",
  detail: "the user at the other end of the connection is unknown",
};

/** A row of a table. */
interface Socket {
  readonly state: string;
  /** `null` once its process has closed it: the table then names root. */
  readonly user: string | null;
}

/**
 * Returns a refusal if another user of this machine is at the other end of a connection. Root may connect to any node.
 * Returns `null` where the owners of sockets cannot be read.
 *
 * @param id The id of this node.
 * @param read Returns the text of a table.
 */
export async function refuseOtherUser(
  { local = "", remote }: Pick<Connection, "local" | "remote">,
  id: string,
  read: (path: string) => Promise<string> = readTable,
): Promise<Refusal | null> {
  if (!LOOPBACK.test(local) && !LOOPBACK.test(remote)) return null;
  const [here, there] = [patternOf(local), patternOf(remote)];
  if (here === null || there === null) return null;
  let isForwarded = true;
  for (let search = 0; search < SEARCHES; search++) {
    let text = "";
    for (const path of TABLES) {
      try {
        text += await read(path);
      } catch (error) {
        if (EXHAUSTED.includes(propertiesOf(error).code)) return UNKNOWN;
      }
      const own = socketIn(text, here, there);
      const other = socketIn(text, there, here);
      if (own && other) return judge(own, other, id);
    }
    if (!/^ *\d+:/m.test(text)) return null;
    isForwarded &&= socketIn(text, here, there)?.state === ESTABLISHED;
  }
  // Only root can make the kernel forward a port, as Docker does.
  return isForwarded ? null : UNKNOWN;
}

function judge(own: Socket, { user }: Socket, id: string): Refusal | null {
  if (own.user === null || user === null) return UNKNOWN;
  if (user === own.user || user === ROOT) return null;
  if (own.user === ROOT && isCommandId(id)) return null;
  return {
    code: "format",
    detail:
      `the two nodes belong to the users ${own.user} and ${user} of this machine; run both as one user, or give both the same \`secret\``,
  };
}

function socketIn(text: string, from: string, to: string): Socket | null {
  const row = ` ${from} ${to} (\\w+) \\S+ \\S+ \\S+ +(\\d+) +\\d+ (\\d+)`;
  const [, state, user = null, inode] = new RegExp(row).exec(text) ?? [];
  return state ? { state, user: inode === "0" ? null : user } : null;
}

/** Returns the pattern of an address in the tables, or `null` if it has no IP address. IPv4 can be in either table. */
function patternOf(address: string): string | null {
  const [, ipv4, ipv6, port] =
    /\/\/(?:\[?(?:::ffff:)?(\d+\.[\d.]+)\]?|\[([\da-f:]+)[^\]]*\]):(\d+)$/
      .exec(address) ?? [];
  if (port === undefined) return null;
  const mapped = wordsOf(bytesOf("::ffff:0:0").subarray(0, 12));
  const ip = ipv4
    ? `(?:${mapped})?${wordsOf(Uint8Array.from(ipv4.split("."), Number))}`
    : wordsOf(bytesOf(ipv6 ?? ""));
  return `${ip}:${hex(Number(port), 4)}`;
}

function bytesOf(ipv6: string): Uint8Array {
  const [head = "", tail = ""] = ipv6.split("::").map((half) =>
    half.split(":").map((group) => group.padStart(4, "0")).join("")
  );
  return Uint8Array.fromHex(head + tail.padStart(32 - head.length, "0"));
}

/** Writes bytes as the kernel does: as 32-bit numbers in the byte order of the machine. */
function wordsOf(bytes: Uint8Array): string {
  const words = new Uint32Array(bytes.slice().buffer);
  return Array.from(words, (word) => hex(word, 8)).join("");
}

function hex(value: number, digits: number): string {
  return value.toString(16).toUpperCase().padStart(digits, "0");
}

/** Deno would prompt for the permission to read. With it, but without `--allow-all`, it rejects. */
async function readTable(path: string): Promise<string> {
  const mayRead = process.platform === "linux" &&
    (typeof Deno === "undefined" ||
      Deno.permissions.querySync({ name: "read", path }).state === "granted");
  if (!mayRead) return "";
  return await process.getBuiltinModule("node:fs/promises").readFile(
    path,
    "latin1",
  );
}
