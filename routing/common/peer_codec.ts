import { MalformedError, type Reader, type Writer } from "./bytes.ts";
import type { MembershipContext, NodeId, Peer } from "../types.ts";

const MAX_ID = 64;
const MAX_ADDRESSES = 8;
const MAX_ADDRESS = 256;
const MAX_META = 512;
const PRINTABLE = /^[\x21-\x7e]+$/;

/** Maximum length of a record, in bytes. */
export const MAX_RECORD: number = 2 + MAX_ID + 8 + 1 +
  MAX_ADDRESSES * (2 + MAX_ADDRESS) + 2 +
  MAX_META;

/**
 * Writes the record of a node, with the addresses that `mayTell` allows. Parts above
 * their limit are left out, because the recipient would reject the whole record.
 */
export function writePeer(
  writer: Writer,
  peer: Peer,
  mayTell: (address: string) => boolean,
): void {
  const addresses = peer.addresses
    .filter((address) => isAddress(address) && mayTell(address))
    .slice(0, MAX_ADDRESSES);
  writer.string(peer.id).u53(peer.incarnation).u8(addresses.length);
  for (const address of addresses) writer.string(address);
  const meta = peer.meta;
  if (meta !== undefined && meta.length <= MAX_META) writer.bytes(meta);
  else writer.u16(0);
}

export function readId(reader: Reader): NodeId {
  const id = reader.string(MAX_ID);
  if (PRINTABLE.test(id)) return id;
  throw new MalformedError("A node id is not printable ASCII");
}

/** Reads the record of a node. */
export function readPeer(reader: Reader): Peer {
  const id = readId(reader);
  return readContent(reader, id, reader.u53());
}

/** Reads the rest of a record after the id and the incarnation. */
export function readContent(
  reader: Reader,
  id: NodeId,
  incarnation: number,
): Peer {
  const addresses = readAddresses(reader);
  // A copy, because a view would keep the whole message in memory.
  const meta = reader.bytes(MAX_META).slice();
  return meta.length > 0
    ? { id, incarnation, addresses, meta }
    : { id, incarnation, addresses };
}

/** Skips the part that {@linkcode readContent} reads. */
export function skipContent(reader: Reader): void {
  const count = readCount(reader);
  for (let i = 0; i < count; i++) reader.skip(MAX_ADDRESS);
  reader.skip(MAX_META);
}

function readCount(reader: Reader): number {
  const count = reader.u8();
  if (count <= MAX_ADDRESSES) return count;
  throw new MalformedError(`A node has ${count} addresses`);
}

function readAddresses(reader: Reader): string[] {
  const count = readCount(reader);
  const addresses: string[] = [];
  for (let i = 0; i < count; i++) {
    const address = reader.string(MAX_ADDRESS);
    if (!isAddress(address)) {
      throw new MalformedError("An address is not printable ASCII");
    }
    addresses.push(address);
  }
  return addresses;
}

function isAddress(text: string): boolean {
  return text.length <= MAX_ADDRESS && PRINTABLE.test(text);
}

/**
 * Returns a member's own record. If it has no address, adds those of another record that
 * the member cannot announce to this node, such as a loopback address without a link.
 */
export function completed(
  own: Peer,
  other: Peer,
  context: Pick<MembershipContext, "mayDial">,
): Peer {
  if (own.addresses.length > 0) return own;
  const addresses = other.addresses
    .filter((address) => context.mayDial?.(own.id, address) === false);
  return addresses.length > 0 ? { ...own, addresses } : own;
}

/** Returns true if a member cannot announce any of its known addresses to this node, so that it relies on reports. */
export function needsReport(
  { id, addresses }: Peer,
  context: Pick<MembershipContext, "mayDial">,
): boolean {
  return addresses.every((address) => context.mayDial?.(id, address) === false);
}

/**
 * Returns the known record of a member, with the addresses of a report if it needs one. The latest report wins: the
 * known addresses may be those of an earlier incarnation.
 */
export function withReport(
  known: Peer,
  report: Peer,
  context: Pick<MembershipContext, "mayDial">,
): Peer {
  if (!needsReport(known, context)) return known;
  const peer = completed({ ...known, addresses: [] }, report, context);
  return peer.addresses.length > 0 ? peer : known;
}

/** Removes the reported addresses that this node may not dial, such as a loopback address of another machine. */
export function dialable(
  peer: Peer,
  reporter: NodeId,
  context: Pick<MembershipContext, "mayDial">,
): Peer {
  const addresses = peer.addresses
    .filter((address) => context.mayDial?.(reporter, address) ?? true);
  return addresses.length < peer.addresses.length
    ? { ...peer, addresses }
    : peer;
}

/** Returns true if two records differ at most in their incarnation. */
export function sameContent(a: Peer, b: Peer): boolean {
  return sameItems(a.addresses, b.addresses) &&
    sameItems(a.meta ?? [], b.meta ?? []);
}

function sameItems<T>(a: ArrayLike<T>, b: ArrayLike<T>): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
