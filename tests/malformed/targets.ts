/**
 * All readers of bytes from outside: codecs, `scan()`, frames, handshakes, routers and memberships.
 *
 * @module
 */

import { json } from "@devts/protocol/json";
import { Keyring } from "@devts/protocol/keyring";
import {
  Belief,
  createIdentity,
  encodePublicKey,
  grant,
} from "@devts/protocol/identity";
import { msgpack } from "@devts/protocol/msgpack";
import { msgpackr } from "@devts/protocol/msgpackr";
import { scan } from "@devts/protocol/scan";
import { createSecret } from "@devts/protocol/secret";
import {
  acceptTrusted,
  dialTrusted,
  type Trust,
  type TrustedSide,
} from "@devts/protocol/trusted";
import { type Introduction, ProtocolError } from "@devts/protocol";
import { vectors } from "@devts/protocol/testing";
import { v1 } from "@devts/protocol/v1";
import type {
  FilteringMembership,
  InspectingRouter,
  Membership,
  Peer,
  Router,
  RouterFactory,
} from "@devts/routing";
import { VirtualClock, VirtualNetwork } from "@devts/routing/testing";
import { MEMBERSHIPS, ROUTERS } from "../simulated/parts.ts";

/** A reader of bytes. */
export interface Target {
  readonly name: string;
  /** Valid inputs. */
  readonly samples: readonly Uint8Array[];
  read(input: Uint8Array): unknown;
  /** Returns true if the reader may reject malformed input with this error. */
  isExpected(error: unknown): boolean;
}

/** Returns all readers. `random` drives the routers and memberships. */
export async function targets(
  random: () => number,
): Promise<readonly Target[]> {
  return [
    ...codecs(),
    ...frames(),
    ...await handshakes(),
    ...Object.entries(ROUTERS).map(([name, { make }]) =>
      routerOf(`${name}Router()`, make(), random)
    ),
    ...Object.keys(MEMBERSHIPS).map((name) => membershipOf(name, random)),
  ];
}

/** Returns random bytes, or one of the samples with a few bytes changed and perhaps cut off. */
export function malform(
  samples: readonly Uint8Array[],
  random: () => number,
): Uint8Array {
  const below = (limit: number): number => Math.floor(random() * limit);
  const sample = samples[below(samples.length)];
  if (sample === undefined || random() < 0.5) {
    return new Uint8Array(below(96)).map(() => below(256));
  }
  const kept = random() < 0.7 ? sample.length : below(sample.length + 1);
  const input = sample.slice(0, kept);
  for (let times = 1 + below(3); times > 0 && input.length > 0; times--) {
    input[below(input.length)] = below(256);
  }
  return input;
}

const isSyntax = (error: unknown): boolean => error instanceof SyntaxError;
const isProtocol = (error: unknown): boolean => error instanceof ProtocolError;
const never = (): boolean => false;

function codecs(): Target[] {
  const known = vectors.map(({ hex }) =>
    Uint8Array.from(hex.match(/../g) ?? [], (two) => parseInt(two, 16))
  );
  const texts = ['{"a":[1,2,{"b":null}]}', '"grün"', "[[[]],1e9,true]"];
  const encoded = texts.map((text) => new TextEncoder().encode(text));
  const of = (
    name: string,
    decode: (input: Uint8Array) => unknown,
    samples: readonly Uint8Array[],
  ): Target => ({ name, samples, read: decode, isExpected: isSyntax });
  const [full, plain, text] = [msgpackr(), msgpack(), json()];
  return [
    of("msgpackr()", (input) => full.decode(input), known),
    of("msgpack()", (input) => plain.decode(input), known),
    of("json()", (input) => text.decode(input), encoded),
    of("scan()", (input) => scan(input, 0, input.length), known),
  ];
}

function frames(): Target[] {
  const protocol = v1();
  const header = (kind: "data" | "control" | "progress"): Uint8Array => {
    const frame = new Uint8Array(protocol.headerSize + 8);
    protocol.writeHeader(kind, frame);
    return frame;
  };
  const samples = [
    ...[header("data"), header("control"), header("progress")],
    ...[protocol.gap(7), protocol.goodbye("so long")],
  ];
  const of = (name: string, read: (input: Uint8Array) => unknown): Target => ({
    name,
    samples,
    read,
    isExpected: isProtocol,
  });
  return [
    of("readHeader()", (input) => protocol.readHeader(input)),
    of("readGap()", (input) => protocol.readGap(input)),
    of("readGoodbye()", (input) => protocol.readGoodbye(input)),
  ];
}

function introduction(id: string): Introduction {
  const addresses = ["tcp://10.0.0.7:7946"];
  const meta = Uint8Array.of(1, 2, 3);
  const numbers = { incarnation: 1, maxMessage: 65_536 };
  return {
    cluster: "demo",
    id,
    format: "msgpack",
    addresses,
    meta,
    ...numbers,
  };
}

/** Returns both ends of each handshake, in each state. */
async function handshakes(): Promise<Target[]> {
  const { identity: authority } = await createIdentity();
  const term = { cluster: "demo", from: 0, until: 2 ** 50 };
  const granted = async () => {
    const { identity } = await createIdentity();
    const signed = await grant(authority, { ...term, key: identity.key });
    return { ...identity, grant: signed };
  };
  const [one, two] = [await granted(), await granted()];
  const keyring = new Keyring(createSecret());
  const belief = new Belief({ authorities: [encodePublicKey(authority.key)] });
  const side = (id: string, trust: Partial<Trust>): TrustedSide => ({
    self: () => introduction(id),
    random: (length) => crypto.getRandomValues(new Uint8Array(length)),
    carrier: "tls",
    trust: {
      keyring: null,
      identity: null,
      belief: null,
      now: () => 1,
      ...trust,
    },
  });
  const pairs: readonly [string, TrustedSide, TrustedSide][] = [
    ["of a secret", side("a", { keyring }), side("b", { keyring })],
    [
      "of keys",
      side(one.id, { identity: one, belief }),
      side(two.id, { identity: two, belief }),
    ],
  ];
  const targets: Target[] = [];
  for (const [name, dialer, acceptor] of pairs) {
    const first = await dialTrusted(dialer);
    const second = acceptTrusted(acceptor);
    if (first.type !== "receive" || second.type !== "receive") continue;
    const third = await second.next(first.send ?? null);
    if (third.type !== "receive") continue;
    const states = [
      ["hello", second, first.send],
      ["welcome", first, third.send],
      ["proof", third, third.send],
    ] as const;
    for (const [what, state, sample] of states) {
      targets.push({
        name: `the ${what} ${name}`,
        samples: sample ? [sample] : [],
        read: (input) => state.next(input),
        isExpected: isProtocol,
      });
    }
  }
  return [...targets, plainHello(), grants(belief, one)];
}

/** Returns the handshake of nodes without a secret. */
function plainHello(): Target {
  const protocol = v1();
  const samples: Uint8Array[] = [];
  const hello = {
    role: "dialer",
    self: () => introduction("a"),
    admit: () => null,
  } as const;
  protocol.introduce({
    send: (message) => Promise.resolve(void samples.push(message)),
    receive: () => Promise.resolve(null),
  }, hello).catch(() => {});
  return {
    name: "the hello without proofs",
    samples,
    read: (input) => {
      let given: Uint8Array | null = input;
      return protocol.introduce(
        {
          send: () => Promise.resolve(),
          receive: () => {
            const message = given;
            given = null;
            return Promise.resolve(message);
          },
        },
        { ...hello, role: "acceptor", self: () => introduction("b") },
      );
    },
    isExpected: isProtocol,
  };
}

function grants(
  belief: Belief,
  { key, grant }: { readonly key: Uint8Array; readonly grant: Uint8Array },
): Target {
  return {
    name: "a grant",
    samples: [grant],
    read: async (input) => {
      const of = { key, cluster: "demo", now: 1 };
      const verdict = await belief.judge({ ...of, grant: input });
      const isSame = input.join() === grant.join();
      if (!("fault" in verdict) && !isSame) {
        throw new Error("The node accepted a forged grant");
      }
    },
    isExpected: never,
  };
}

/** Returns packets that three nodes exchange. */
function packetsOf(factory: RouterFactory): readonly Uint8Array[] {
  const network = new VirtualNetwork({ seed: 1, outbox: 100_000 });
  const samples: Uint8Array[] = [];
  for (const id of ["a", "b", "c"]) {
    network.add(id, {
      router: (context) => {
        const router = factory(context);
        const receive = router.receive.bind(router);
        router.receive = (from, packet, lane) => {
          samples.push(packet.slice());
          receive(from, packet, lane);
        };
        return router;
      },
    });
  }
  network.connect("a", "b");
  network.connect("b", "c");
  network.clock.tick(2_000);
  network.node("b").send("all", new TextEncoder().encode("sample"));
  network.clock.tick(2_000);
  return samples.slice(0, 500);
}

/** Returns a router with two neighbours. */
function routerOf(
  name: string,
  factory: RouterFactory,
  random: () => number,
): Target {
  const clock = new VirtualClock();
  const peer = (id: string): Peer => ({ id, incarnation: 1, addresses: [] });
  const router = factory({
    self: peer("a"),
    clock,
    random,
    links: { send: () => true, connect: () => {}, disconnect: () => {} },
    up: {
      deliver: () => {},
      undelivered: () => {},
      missed: () => {},
      link: () => {},
    },
  });
  for (const id of ["b", "c"]) {
    router.member({ type: "join", member: peer(id) });
    router.link({ type: "up", peer: peer(id) });
  }
  clock.tick(2_000);
  let count = 0;
  return {
    name,
    samples: packetsOf(factory),
    read: (input) => {
      router.receive(random() < 0.9 ? "b" : "unknown", input, "data");
      if (isInspecting(router)) router.inspect("b", input);
      // Lets the router send its answers and run its timers.
      if (++count % 500 === 0) clock.tick(10);
    },
    isExpected: never,
  };
}

function isInspecting(router: Router): router is InspectingRouter {
  return "inspect" in router;
}

function isFiltering(
  membership: Membership,
): membership is FilteringMembership {
  return "sift" in membership;
}

function membershipOf(name: string, random: () => number): Target {
  const network = new VirtualNetwork({ seed: 1, outbox: 100_000 });
  const samples: Uint8Array[] = [];
  const make = MEMBERSHIPS[name];
  const peer = ROUTERS.peer;
  if (make === undefined || peer === undefined) throw new TypeError(name);
  for (const id of ["a", "b", "c"]) {
    network.add(id, {
      router: peer.make(),
      membership: (context) => {
        const membership = make()(context);
        const receive = membership.receive.bind(membership);
        membership.receive = (from, message) => {
          if (samples.length < 500) samples.push(message.slice());
          receive(from, message);
        };
        return membership;
      },
    });
  }
  for (const id of ["b", "c"]) network.connect(id, "a");
  network.clock.tick(40_000);
  const { membership } = network.node("a");
  let count = 0;
  return {
    name: `${name}()`,
    samples,
    read: (input) => {
      membership?.receive(random() < 0.9 ? "b" : "unknown", input);
      if (membership && isFiltering(membership)) membership.sift("b", input);
      if (++count % 500 === 0) network.clock.tick(10);
    },
    isExpected: never,
  };
}
