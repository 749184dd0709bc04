import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertRejects,
  assertThrows,
} from "@std/assert";
import {
  admitting,
  concat,
  ended,
  fields,
  hello,
  introduction,
  receiving,
  seeded,
  sent,
  side,
  welcome,
} from "./_fixtures.ts";
import { describe, FRAME, readHeader } from "./frames.ts";
import {
  accept,
  dial,
  type TrustedReceive,
  type TrustedStep,
} from "./handshake.ts";
import {
  MESSAGE_LIMIT,
  readHello,
  readWelcome,
  writeFinish,
  writeProof,
} from "./messages.ts";
import { readRefusal, writeRefusal } from "./refusal.ts";
import { type Introduction, ProtocolError, type Refusal } from "./types.ts";

const A = introduction({ id: "a" });
const B = introduction({ id: "b", incarnation: 2 });
const REFUSAL: Refusal = { code: "busy", detail: "no place" };

/**
 * Performs a successful handshake. Returns the waiting states of each side and the
 * messages.
 */
async function wholeHandshake() {
  const welcomeAwaited = receiving(await dial(side({ id: "a" })));
  const helloAwaited = receiving(accept(side({ id: "b", incarnation: 2 })));
  const m1 = sent(welcomeAwaited);
  const proofAwaited = receiving(await helloAwaited.next(m1));
  const m2 = sent(proofAwaited);
  const dialerAsks = admitting(await welcomeAwaited.next(m2));
  const finishAwaited = receiving(await dialerAsks.next(null));
  const m3 = sent(finishAwaited);
  const acceptorAsks = admitting(await proofAwaited.next(m3));
  const acceptorEnd = ended(await acceptorAsks.next(null));
  const m4 = sent(acceptorEnd);
  const dialerEnd = ended(await finishAwaited.next(m4));
  return {
    states: { helloAwaited, welcomeAwaited, proofAwaited, finishAwaited },
    messages: { hello: m1, welcome: m2, proof: m3, finish: m4 },
    dialerAsks,
    acceptorAsks,
    dialerEnd,
    acceptorEnd,
  };
}

/** Returns each waiting state with the message that it expects. */
async function awaited(): Promise<
  readonly (readonly [TrustedReceive, Uint8Array])[]
> {
  const { states, messages } = await wholeHandshake();
  return [
    [states.helloAwaited, messages.hello],
    [states.welcomeAwaited, messages.welcome],
    [states.proofAwaited, messages.proof],
    [states.finishAwaited, messages.finish],
  ];
}

/**
 * Passes a message to a state. Any exception other than a `ProtocolError` fails the test.
 */
async function tryNext(
  state: TrustedReceive,
  message: Uint8Array | null,
): Promise<TrustedStep | null> {
  try {
    return await state.next(message);
  } catch (error) {
    assertInstanceOf(error, ProtocolError);
    return null;
  }
}

Deno.test("dial() and accept() complete a handshake with four messages", async () => {
  const { dialerAsks, acceptorAsks, dialerEnd, acceptorEnd } =
    await wholeHandshake();
  assertEquals(dialerAsks.peer, B);
  assertEquals(acceptorAsks.peer, A);
  assertEquals(dialerEnd, {
    type: "end",
    introduced: { peer: B, version: 1, proven: {} },
  });
  assertEquals(acceptorEnd.introduced, { peer: A, version: 1, proven: {} });
});

Deno.test("dial() and accept() send their nonce and the dialled id", async () => {
  const dialer = receiving(
    await dial(side({ id: "a" }, { expect: "b", nonce: 0x11 })),
  );
  const first = readHello(sent(dialer));
  assertEquals(first.expect, "b");
  assertEquals(first.nonce, new Uint8Array(32).fill(0x11));
  const acceptor = receiving(accept(side({ id: "b" }, { nonce: 0x22 })));
  const answer = receiving(await acceptor.next(sent(dialer)));
  const second = readWelcome(sent(answer), { min: 1, max: 1 });
  assertEquals(second.nonce, new Uint8Array(32).fill(0x22));
});

Deno.test("dial() and accept() read the introduction of this node just before they send it", async () => {
  let reads = 0;
  const self = () => introduction({ id: "b", incarnation: ++reads });
  const acceptor = receiving(accept({ ...side(), self }));
  assertEquals(reads, 0);
  const answer = receiving(
    await acceptor.next((await wholeHandshake()).messages.hello),
  );
  const { introduction: said } = readWelcome(sent(answer), { min: 1, max: 1 });
  assertEquals([reads, said.incarnation], [1, 1]);
  await dial({ ...side(), self });
  assertEquals(reads, 2);
});

Deno.test("dial() and accept() throw if the introduction of this node is out of range", async () => {
  await assertRejects(
    () => dial(side({ id: "" })),
    RangeError,
    "Cannot introduce this node: its id",
  );
  const acceptor = receiving(accept(side({ id: "" })));
  const { messages } = await wholeHandshake();
  await assertRejects(
    () => acceptor.next(messages.hello),
    RangeError,
    "Cannot introduce this node: its id",
  );
  for (const expect of ["", "a b", "x".repeat(65)]) {
    await assertRejects(
      () => dial(side({}, { expect })),
      RangeError,
      "Cannot introduce this node: the id that it expects",
    );
  }
});

Deno.test("accept() chooses the highest common version", async () => {
  const acceptor = receiving(accept(side({ id: "b" })));
  for (const max of [1, 2, 3, 255]) {
    const answer = receiving(await acceptor.next(hello(fields(), [1, max])));
    assertEquals(readWelcome(sent(answer), { min: 1, max }).version, 1);
  }
});

Deno.test("accept() refuses a dialer without a common version, whatever the rest of its hello is", async () => {
  const acceptor = receiving(accept(side({ id: "b" })));
  for (const [min, max] of [[2, 2], [2, 3], [255, 255]] as const) {
    const later = concat(
      hello(fields(), [min, max]).subarray(0, 10),
      [0xc1, 0xff],
    );
    const end = ended(await acceptor.next(later));
    const refusal: Refusal = {
      code: "version",
      detail:
        `the dialer speaks versions ${min} to ${max}, the acceptor 1 to 1`,
    };
    assertEquals(end.introduced, { refusal, by: "us" });
    assertEquals(readRefusal(sent(end)), refusal);
  }
});

Deno.test("dial() refuses a version that it did not offer", async () => {
  const { welcomeAwaited } = (await wholeHandshake()).states;
  await assertRejects(
    () => welcomeAwaited.next(welcome(fields(), undefined, 2)),
    ProtocolError,
    "it chose version 2, which was not offered",
  );
});

/** Introductions of the two nodes, the dialled id, and the resulting refusal. */
const DISAGREEMENTS: readonly {
  readonly dialer?: Partial<Introduction>;
  readonly acceptor: Partial<Introduction>;
  readonly expect?: string;
  readonly refusal: Refusal;
}[] = [
  {
    acceptor: { id: "b", cluster: "blue" },
    refusal: {
      code: "cluster",
      detail:
        'the dialer belongs to cluster "demo", the acceptor to cluster "blue"',
    },
  },
  {
    acceptor: { id: "b", format: "json" },
    refusal: {
      code: "format",
      detail:
        'the dialer\'s data has the format "msgpack", the acceptor\'s "json"',
    },
  },
  {
    dialer: { router: "peer", membership: "swim" },
    acceptor: { id: "b", router: "hop", membership: "heartbeat" },
    refusal: {
      code: "format",
      detail: 'the dialer\'s router is "peer", the acceptor\'s "hop"',
    },
  },
  {
    dialer: { router: "peer", membership: "swim" },
    acceptor: { id: "b", membership: "heartbeat" },
    refusal: {
      code: "format",
      detail: 'the dialer\'s membership is "swim", the acceptor\'s "heartbeat"',
    },
  },
  {
    acceptor: { id: "a" },
    refusal: { code: "self", detail: 'node "a" has dialled itself' },
  },
  {
    acceptor: { id: "a", incarnation: 2 },
    refusal: {
      code: "conflict",
      detail: 'two programs share the id "a": give each its own',
    },
  },
  {
    acceptor: { id: "b" },
    expect: "c",
    refusal: {
      code: "unexpected",
      detail: 'node "c" was dialled, but node "b" answered',
    },
  },
  // If several reasons apply, the first check decides.
  {
    acceptor: { id: "a", cluster: "blue", format: "json" },
    refusal: {
      code: "cluster",
      detail:
        'the dialer belongs to cluster "demo", the acceptor to cluster "blue"',
    },
  },
  {
    acceptor: { id: "a", format: "json" },
    refusal: {
      code: "format",
      detail:
        'the dialer\'s data has the format "msgpack", the acceptor\'s "json"',
    },
  },
  {
    acceptor: { id: "a" },
    expect: "b",
    refusal: { code: "self", detail: 'node "a" has dialled itself' },
  },
];

Deno.test("accept() refuses a dialer that it must not be linked with", async () => {
  for (const { dialer = {}, acceptor, expect, refusal } of DISAGREEMENTS) {
    const options = expect === undefined ? {} : { expect };
    const waiting = receiving(await dial(side(dialer, options)));
    const end = ended(
      await receiving(accept(side(acceptor))).next(sent(waiting)),
    );
    assertEquals(end.introduced, { refusal, by: "us" });
    const other = ended(await waiting.next(sent(end)));
    assertEquals(other, { type: "end", introduced: { refusal, by: "them" } });
  }
});

Deno.test("dial() refuses an acceptor that it must not be linked with, with the same reason", async () => {
  for (const { dialer = {}, acceptor, expect, refusal } of DISAGREEMENTS) {
    const options = expect === undefined ? {} : { expect };
    const waiting = receiving(await dial(side(dialer, options)));
    // An acceptor that does not check the hello.
    const { cluster, format, id, incarnation, router = "", membership = "" } =
      introduction(acceptor);
    const routing = [router, membership];
    const body = {
      ...fields(),
      cluster,
      format,
      id,
      inc: incarnation,
      routing,
    };
    const end = ended(await waiting.next(welcome(body)));
    assertEquals(end.introduced, { refusal, by: "us" });
    const { proofAwaited } = (await wholeHandshake()).states;
    const other = ended(await proofAwaited.next(sent(end)));
    assertEquals(other, { type: "end", introduced: { refusal, by: "them" } });
  }
});

Deno.test("dial() and accept() fit each refusal into 200 characters", async () => {
  const long = (letter: string) => letter.repeat(64);
  const incarnation = Number.MAX_SAFE_INTEGER;
  const table: readonly (readonly [
    Partial<Introduction>,
    Partial<Introduction>,
    string,
  ])[] = [
    [{ cluster: long("x") }, { cluster: long("y") }, "b"],
    [{ format: long("x") }, { format: long("y") }, "b"],
    [{ membership: long("x") }, { membership: long("y") }, "b"],
    [{ id: long("x") }, { id: long("x") }, "b"],
    [{ id: long("x") }, { id: long("x"), incarnation }, "b"],
    [{}, { id: long("x") }, long("y")],
  ];
  for (const [dialer, acceptor, expect] of table) {
    const waiting = receiving(await dial(side(dialer, { expect })));
    const end = ended(
      await receiving(accept(side(acceptor))).next(sent(waiting)),
    );
    assert("refusal" in end.introduced);
    assertEquals(readRefusal(sent(end)), end.introduced.refusal);
  }
});

Deno.test("accept() and dial() send the refusal of admit", async () => {
  const { dialerAsks, acceptorAsks, states } = await wholeHandshake();
  const refusal: Refusal = { code: "stale", detail: "old", incarnation: 9 };
  const dialerEnd = ended(await dialerAsks.next(refusal));
  assertEquals(dialerEnd.introduced, { refusal, by: "us" });
  assertEquals(
    ended(await states.proofAwaited.next(sent(dialerEnd))).introduced,
    { refusal, by: "them" },
  );
  const acceptorEnd = ended(await acceptorAsks.next(refusal));
  assertEquals(acceptorEnd.introduced, { refusal, by: "us" });
  assertEquals(
    ended(await states.finishAwaited.next(sent(acceptorEnd))).introduced,
    { refusal, by: "them" },
  );
});

Deno.test("dial() and accept() accept only the expected types in each state", async () => {
  const { states, messages } = await wholeHandshake();
  const genuine = new Map<number, Uint8Array>([
    [FRAME.hello, messages.hello],
    [FRAME.welcome, messages.welcome],
    [FRAME.proof, messages.proof],
    [FRAME.finish, messages.finish],
    [FRAME.refusal, writeRefusal(REFUSAL)],
  ]);
  type Accepted = ReadonlyMap<number, TrustedStep["type"]>;
  const matrix: readonly (readonly [TrustedReceive, string, Accepted])[] = [
    [states.helloAwaited, "a hello", new Map([[FRAME.hello, "receive"]])],
    [
      states.welcomeAwaited,
      "a welcome or a refusal",
      new Map([[FRAME.welcome, "admit"], [FRAME.refusal, "end"]]),
    ],
    [
      states.proofAwaited,
      "a proof or a refusal",
      new Map([[FRAME.proof, "admit"], [FRAME.refusal, "end"]]),
    ],
    [
      states.finishAwaited,
      "a finish or a refusal",
      new Map([[FRAME.finish, "end"], [FRAME.refusal, "end"]]),
    ],
  ];
  for (const [state, what, accepted] of matrix) {
    for (let type = 0; type < 256; type++) {
      const message = genuine.get(type) ??
        new Uint8Array([type, 0, 0, 0, 0x80]);
      const next = accepted.get(type);
      if (next !== undefined) {
        assertEquals((await state.next(message)).type, next);
        continue;
      }
      await assertRejects(
        () => state.next(message),
        ProtocolError,
        `Cannot finish the handshake: expected ${what}, but ${
          describe(message)
        } came`,
      );
    }
  }
  // readHeader() checks the frames after the handshake.
  for (const message of genuine.values()) {
    assertThrows(
      () => readHeader(message),
      ProtocolError,
      "after the handshake",
    );
  }
});

Deno.test("dial() and accept() refuse flags and reserved bytes in each state", async () => {
  for (const [state, message] of await awaited()) {
    for (let at = 1; at < 4; at++) {
      const other = message.slice();
      other[at] = 1;
      await assertRejects(
        () => state.next(other),
        ProtocolError,
        at === 1
          ? "has flags that this version does not know (0x01)"
          : "has reserved bytes that are not zero",
      );
    }
  }
});

Deno.test("dial() and accept() refuse the end of the connection in each state", async () => {
  for (const [state] of await awaited()) {
    await assertRejects(
      () => state.next(null),
      ProtocolError,
      "but the connection ended",
    );
  }
});

Deno.test("dial() and accept() refuse a message over the limit in each state", async () => {
  for (const [state, message] of await awaited()) {
    const over = new Uint8Array(MESSAGE_LIMIT + 1);
    over.set(message);
    await assertRejects(
      () => state.next(over),
      ProtocolError,
      "but a message of 4097 bytes came, over the limit of 4096",
    );
  }
});

Deno.test("dial() and accept() refuse each message truncated at each byte", async () => {
  for (const [state, message] of await awaited()) {
    for (let size = 0; size < message.length; size++) {
      const cut = message.subarray(0, size);
      await assertRejects(() => state.next(cut), ProtocolError);
    }
  }
});

Deno.test("dial() and accept() refuse each message with an additional byte", async () => {
  for (const [state, message] of await awaited()) {
    await assertRejects(
      () => state.next(concat(message, [0xc0])),
      ProtocolError,
    );
  }
});

Deno.test("dial() and accept() handle each message with each bit flipped", async () => {
  let broken = 0;
  for (const [state, message] of await awaited()) {
    for (let bit = 0; bit < 8 * message.length; bit++) {
      const flipped = message.map((byte, at) =>
        at === bit >> 3 ? byte ^ 1 << (bit & 7) : byte
      );
      if (await tryNext(state, flipped) === null) broken++;
    }
  }
  assert(broken > 1000);
});

Deno.test("dial() and accept() handle 5,000 random messages in each state", async () => {
  const random = seeded(3);
  const byte = () => Math.floor(random() * 256);
  for (const [state, message] of await awaited()) {
    for (let i = 0; i < 5_000; i++) {
      // Half of them are random bytes behind a valid header, half are damaged messages.
      const noise = Uint8Array.from({ length: byte() }, byte);
      const damaged = message.slice();
      for (let times = 1 + (byte() & 3); times > 0; times--) {
        damaged[Math.floor(random() * damaged.length)] = byte();
      }
      const head = message.subarray(0, byte() & 15);
      await tryNext(state, i % 2 === 0 ? concat(head, noise) : damaged);
    }
  }
});

Deno.test("dial() and accept() handle 5,000 messages with random fields", async () => {
  const random = seeded(4);
  const { helloAwaited, welcomeAwaited } = (await wholeHandshake()).states;
  const keys = Object.keys(fields());
  const values = [null, -1, 2 ** 40, "x", "\n", new Uint8Array(600), [], {}];
  const pick = <T>(from: readonly T[]) =>
    from[Math.floor(random() * from.length)];
  let accepted = 0;
  for (let i = 0; i < 5_000; i++) {
    const body = fields();
    const key = pick(keys);
    const value = pick(values);
    if (key !== undefined && value !== undefined) body[key] = value;
    if (await tryNext(helloAwaited, hello(body)) !== null) accepted++;
    await tryNext(welcomeAwaited, welcome(body));
  }
  assert(accepted > 0 && accepted < 5_000);
});

Deno.test("dial() and accept() refuse claims and proofs that this node cannot check", async () => {
  const { states } = await wholeHandshake();
  const key = { ...fields(), key: new Uint8Array(32) };
  const keys = { ...fields(), keys: [new Uint8Array(8)] };
  const none = new Uint8Array();
  const one = new Uint8Array([1]);
  const proofs = [{ sig: one, mac: none }, { sig: none, mac: one }];
  const table: readonly (readonly [TrustedReceive, Uint8Array, string])[] = [
    [states.helloAwaited, hello(key), "keys"],
    [states.helloAwaited, hello(keys), "keys"],
    [states.welcomeAwaited, welcome({ ...key, id: "b" }), "keys"],
    ...proofs.flatMap((proof): [TrustedReceive, Uint8Array, string][] => [
      [
        states.welcomeAwaited,
        welcome({ ...fields(), id: "b" }, proof),
        "a proof",
      ],
      [states.proofAwaited, writeProof(proof), "a proof"],
      [states.finishAwaited, writeFinish(proof), "a proof"],
    ]),
  ];
  for (const [state, message, what] of table) {
    await assertRejects(
      () => state.next(message),
      ProtocolError,
      `it offers ${what} that this node cannot check`,
    );
  }
});
