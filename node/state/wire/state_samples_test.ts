/** Samples of each format. A change of these bytes keeps nodes of two releases from sharing a cluster. */
import { sample } from "../../wire/_sample.ts";
import { json } from "@devts/protocol/json";
import {
  readTable,
  writeTable,
} from "../../coordination/wire/register_table.ts";
import { Reader, ValueCodec, Writer } from "../../wire/bytes.ts";
import { toBase64, unpack } from "../../wire/carried_bytes.ts";
import {
  PageEntries,
  readHead,
  readOtherKind,
  readPull,
  SCAN,
  writeEntry,
  writeHead,
  writeOtherKind,
  writePull,
} from "./state_messages.ts";
import {
  type Command,
  type CommandAnswer,
  decodeCommand,
  decodeCommandAnswer,
  decodeHello,
  decodeHelloAnswer,
  decodeKeys,
  decodeVote,
  decodeVoteAnswer,
  encodeCommand,
  encodeCommandAnswer,
  encodeHello,
  encodeHelloAnswer,
  encodeKeys,
  encodeVote,
  encodeVoteAnswer,
  type Vote,
  type VoteAnswer,
} from "../../coordination/wire/voter_messages.ts";

const text = new TextEncoder();
const bytes = Uint8Array.of(0, 1, 254, 255);
const codec = new ValueCodec(json());

// -- Replicated state --

sample(
  "head of a message of a state",
  "02810000018bcfe5687b000100056164612d310000000000000000000001000000000000010003626f620000018bcfe568000000000000000009",
  {
    flags: 129,
    wallClock: 1_700_000_000_123,
    spans: [{ id: "ada-1", from: 0, to: 2 ** 40 }],
    retired: [["bob", { incarnation: 1_700_000_000_000, seq: 9 }]] as const,
  },
  (head) => {
    const writer = new Writer(8);
    writeHead(writer, head);
    return writer.copy();
  },
  (bytes) => readHead(new Reader(bytes)),
);

sample(
  "question for later writes",
  "02010000018bcfe5687b000100056164612d310000000000000000000001000000000000000010000002",
  {
    head: {
      flags: 1,
      wallClock: 1_700_000_000_123,
      spans: [{ id: "ada-1", from: 0, to: 2 ** 40 }],
      retired: [],
    },
    maxValue: 2 ** 20,
    kind: "set",
  } as const,
  ({ head, maxValue, kind }) => writePull(head, maxValue, kind),
  readPull,
);
sample(
  "other kind of state",
  "03",
  "counter",
  writeOtherKind,
  readOtherKind,
);

sample(
  "entries of a state",
  "000000000000000102000000000000030000036b65790000000a7b2261223a22c3bc227d0000000200000000020000000001ffff010002c3bc00000000000000000000000302000000000200000200287878787878787878787878787878787878787878787878787878787878787878787878787878787800000009018bcfe5687b227622",
  [
    [0, 1, 2 ** 41, 3, "key", 0, { a: "ü" }, 0],
    [0, 2 ** 33, 2 ** 41 + 1, 65_535, "ü", 1, undefined, 0],
    [0, 3, 2 ** 41 + 2, 0, "x".repeat(40), 0, "v", 1_700_000_000_123],
  ] as const,
  (entries) => {
    const writer = new Writer(8);
    for (const [span, seq, time, counter, key, isDelete, ...value] of entries) {
      const [data, expires] = value;
      writeEntry(
        ...[writer, codec, span, seq, time, counter, key] as const,
        ...[isDelete === 1, data, expires] as const,
      );
    }
    return writer.copy();
  },
  (bytes) => {
    const entries = new PageEntries();
    const spans = [{ id: "a", from: 0, to: 1 }];
    const head = { flags: SCAN, wallClock: 0, spans, retired: [] };
    entries.read(bytes, new Reader(bytes), head, codec);
    return Array.from({ length: entries.count }, (_, i) => [
      ...[entries.spans[i], entries.seqs[i], entries.times[i]],
      ...[entries.counters[i], entries.keys[i], entries.deletes[i]],
      ...[entries.values[i], entries.expires[i]],
    ]);
  },
);

sample(
  "bytes as text",
  text.encode("AAH+/w==").toHex(),
  bytes,
  (value) => text.encode(toBase64(value)),
  (value) => unpack(new TextDecoder().decode(value)),
);

// -- Voters --

const configuration = {
  n: 3,
  founded: 1_700_000_000_123,
  members: [{ id: "ada", uid: "1f" }, { id: "bob", uid: "2e" }],
};
const VOTES: readonly (readonly [string, Vote])[] = [
  [
    "00000000023166000000030000018bcfe5687b020003616461000231660003626f62000232650000010000000000ffffffff",
    {
      kind: "prepare",
      uid: "1f",
      configuration,
      ballot: 2 ** 40,
      state: null,
    },
  ],
  [
    "01000000023166000000030000018bcfe5687b020003616461000231660003626f62000232650000000000000009000000040001feff",
    {
      kind: "accept",
      uid: "1f",
      configuration,
      ballot: 9,
      state: bytes,
    },
  ],
  [
    "03000000023166000000030000018bcfe5687b020003616461000231660003626f62000232650000000000000009000000040001feff",
    { kind: "copy", uid: "1f", configuration, ballot: 9, state: bytes },
  ],
  [
    "0200000000000000030000018bcfe5687b020003616461000231660003626f62000232650000000000000009ffffffff",
    {
      kind: "confirm",
      uid: "",
      configuration,
      ballot: 9,
      state: null,
    },
  ],
];
for (const [hex, vote] of VOTES) {
  sample(`vote to ${vote.kind}`, hex, vote, encodeVote, decodeVote);
}

const ANSWERS: readonly (readonly [string, VoteAnswer])[] = [
  ["000000000000000009000000040001feff", {
    kind: "ok",
    ballot: 9,
    state: bytes,
  }],
  ["010000010000000000", { kind: "above", promised: 2 ** 40 }],
  ["02000000030000018bcfe5687b020003616461000231660003626f6200023265", {
    kind: "newer",
    configuration,
  }],
  ["03", { kind: "none" }],
];
for (const [hex, answer] of ANSWERS) {
  const name = `answer "${answer.kind}" of a voter`;
  sample(name, hex, answer, encodeVoteAnswer, decodeVoteAnswer);
}

sample(
  "answer of a voter with the age of its state",
  "000000000000000009000000040001feff00000708",
  { kind: "ok", ballot: 9, state: bytes, age: 1_800 } as const,
  encodeVoteAnswer,
  decodeVoteAnswer,
);

sample(
  "answer of a restored voter",
  "000000000000000009000000040001feff0000070801",
  {
    kind: "ok",
    ballot: 9,
    state: bytes,
    age: 1_800,
    isRestored: true,
  } as const,
  encodeVoteAnswer,
  decodeVoteAnswer,
);

const COMMANDS: readonly (readonly [string, Command])[] = [
  ["00000005271000076c6f636b2fc3bc", { kind: "read", key: "lock/ü" }],
  ["0400000527100000", { kind: "keys", key: "" }],
  ["030000052710", { kind: "copy" }],
  ["020000052710000361646100023166", {
    kind: "replace",
    member: { id: "ada", uid: "1f" },
  }],
  ["010000052710000161000000000000000780000000000001000000040001feff", {
    kind: "change",
    change: { key: "a", since: 7, value: bytes, tag: 2 ** 47, isRetry: true },
  }],
  ["010000052710000161000000000000000700000000000100ffffffff", {
    kind: "change",
    change: { key: "a", since: 7, value: null, tag: 1, isRetry: false },
  }],
];
for (const [hex, command] of COMMANDS) {
  const change = command.kind === "change" ? command.change.value : null;
  sample(
    `command "${command.kind}"${change === null ? "" : " with a value"}`,
    hex,
    { command, avoid: 5, timeout: 10_000 },
    ({ command, avoid, timeout }) => encodeCommand(command, avoid, timeout),
    decodeCommand,
  );
}

const COMMAND_ANSWERS: readonly (readonly [string, CommandAnswer])[] = [
  ["000000018bcfe5687b010000000000000009000000040001feff", {
    kind: "done",
    result: { isMade: true, version: 9, value: bytes },
  }],
  ["010000018bcfe5687b0201", { kind: "elsewhere", place: 2, isSent: true }],
  ["020000018bcfe5687b", { kind: "unsure" }],
  ["030000018bcfe5687b", { kind: "full" }],
  ["040000018bcfe5687b", { kind: "unreachable" }],
  ["050000018bcfe5687b", { kind: "sent" }],
];
for (const [hex, answer] of COMMAND_ANSWERS) {
  sample(
    `result "${answer.kind}" of a command`,
    hex,
    { answer, founded: 1_700_000_000_123 },
    ({ answer, founded }) => encodeCommandAnswer(answer, founded),
    decodeCommandAnswer,
  );
}

sample(
  "result of a command with the age of a session",
  "000000018bcfe5687b000000000000000009000000040001feff00000708",
  {
    answer: {
      kind: "done",
      result: { isMade: false, version: 9, value: bytes, age: 1_800 },
    } as const,
    founded: 1_700_000_000_123,
  },
  ({ answer, founded }) => encodeCommandAnswer(answer, founded),
  decodeCommandAnswer,
);

const voters = ["ada", "bob", "eve"];
for (
  const [hex, hello] of [
    ["01", { isFounder: true }],
    [
      "0000036164610002316600036164610003626f620003657665",
      { isFounder: false, member: { id: "ada", uid: "1f" }, voters },
    ],
  ] as const
) {
  const name = "member" in hello ? "join request" : "question for the voters";
  sample(name, hex, hello, encodeHello, decodeHello);
}

sample("keys", "00016100000002c3bc", ["a", "", "ü"], encodeKeys, decodeKeys);
for (
  const [hex, known] of [
    [
      "00000000000000050002316601000000030000018bcfe5687b020003616461000231660003626f6200023265",
      configuration,
    ],
    ["00000000000000050002316600", null],
  ] as const
) {
  sample(
    known ? "configuration of the voters" : "answer without a configuration",
    hex,
    { configuration: known, founded: 5, uid: "1f" },
    encodeHelloAnswer,
    decodeHelloAnswer,
  );
}

sample(
  "table of locks and values",
  "000000000000000900000000000000050004800000000000800000000000800000000000800000000000000000030004676f6e650000000000000007ffffffff0001610000000000000008000000040001feff0001620000000000000009000000040001feff",
  {
    version: 9,
    forgotten: 5,
    tags: new Array<number>(4).fill(2 ** 47),
    deleted: new Map([["gone", 7]]),
    keys: new Map([
      ["a", { value: bytes, version: 8 }],
      ["b", { value: bytes, version: 9 }],
    ]),
  },
  (table) => {
    const writer = new Writer(8);
    writeTable(writer, table);
    return writer.copy();
  },
  (bytes) => readTable(new Reader(bytes)),
);
