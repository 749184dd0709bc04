/** Voters that lose a majority of their disks, in virtual time. Afterwards, all must decide together again. */
import { assert, assertEquals, assertRejects, fail } from "@std/assert";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { Disk } from "../../sim/disk.ts";
import { memoryStorage } from "../../storage/memory.ts";
import {
  decodeHelloAnswer,
  encodeCommandAnswer,
  encodeHello,
  encodeVoteAnswer,
} from "../wire/voter_messages.ts";
import { MachineRun, passTime } from "./_machine.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { hasVoters, type VoterParts } from "./_voters.ts";
import { Ballots } from "../paxos/ballots.ts";
import { newCounts } from "../counters.ts";
import { CoordinationError } from "../errors.ts";
import { Voter } from "../paxos/voter.ts";
import { VoterRegisters } from "../paxos/voters.ts";
import type { MessageKind, MessageResult } from "../paxos/voters_context.ts";

/** Time in which new voters meet, in ms. */
const FOUNDING = 8_000;
const THREE = ["a", "b", "c"];

/** A run of a node. */
interface Machine {
  readonly run: MachineRun;
  readonly registers: VoterRegisters;
}

/** Voters whose disks are empty at each start. */
class Cluster {
  readonly time = new VirtualClock();
  readonly random: () => number;
  readonly warnings: string[] = [];
  acceptsLoss = true;
  /** Returns the delay of a message in ms, or `null` if it is lost. */
  delayOf: (from: string, to: string, kind: MessageKind) => number | null =
    () => 3 * this.random();
  readonly #parts: VoterParts;
  readonly #machines = new Map<string, Machine>();

  constructor(parts: VoterParts, seed: number) {
    this.#parts = parts;
    this.random = seededRandom(seed);
  }

  start(id: string, voters: readonly string[]): void {
    const { time, random, acceptsLoss } = this;
    const run = new MachineRun(time);
    const storage = new Disk().attach({ clock: run, random });
    const registers = new this.#parts.VoterRegisters({
      id,
      voters,
      random,
      acceptsLoss,
      commandTimeout: 300,
      clock: run,
      wallClock: run.wallClock,
      counters: newCounts(),
      openTable: () => storage.open({ cluster: "test", name: "one" }),
      others: () => this.#machines.keys(),
      warn: (message) => void this.warnings.push(message),
      send: (to, kind, bytes, timeout) => {
        const { promise, resolve } = Promise.withResolvers<MessageResult>();
        if (!this.#machines.has(to)) run.after(1, () => resolve("refused"));
        run.after(timeout, () => resolve("lost"));
        const delay = this.delayOf(id, to, kind);
        if (delay === null) return promise;
        time.after(delay, () => {
          const other = this.#machines.get(to);
          other?.run.run(async () => {
            const answer = await other.registers.receive(kind, bytes.slice());
            time.after(delay, () => run.run(() => resolve(answer)));
          });
        });
        return promise;
      },
    });
    this.#machines.set(id, { run, registers });
  }

  /** Returns false if the node is not running. */
  kill(id: string): boolean {
    this.#machines.get(id)?.run.kill();
    return this.#machines.delete(id);
  }

  async pass(ms: number): Promise<void> {
    const end = this.time.now() + ms;
    // Nodes that have just started have no timer yet.
    await passTime(this.time, this.time.now());
    await passTime(this.time, end);
  }

  /** Returns the ids of the voters that a node knows, each with its uid. */
  async membersOf(id: string): Promise<readonly string[]> {
    const hello = encodeHello({ isFounder: false });
    const answer = await this.registersOf(id).receive("hello", hello);
    const { members = [] } = decodeHelloAnswer(answer).configuration ?? {};
    return members.map(({ id, uid }) => `${id} ${uid}`);
  }

  /** Checks that all nodes know the same voters, and that each of them may fail. */
  async checkHealed(voters: readonly string[], text = ""): Promise<void> {
    this.delayOf = () => 3;
    await this.pass(40_000);
    // A voter that has missed a configuration learns it with the next vote.
    const reads = voters.map((id) => this.registersOf(id).read("key"));
    await Promise.allSettled([...reads, this.pass(15_000)]);
    const members = await Promise.all(voters.map((id) => this.membersOf(id)));
    assertEquals(members, voters.map(() => members[0]), text);
    assertEquals(members[0]?.length, voters.length, text);
    // Only a bare majority is left, so a decision needs each of its votes.
    const count = Math.floor(voters.length / 2);
    for (const id of voters.slice(0, count)) this.kill(id);
    const read = this.registersOf(voters.at(-1) ?? "").read("key");
    const [result] = await Promise.allSettled([read, this.pass(15_000)]);
    assertEquals(result.status, "fulfilled", text);
  }

  registersOf(id: string): VoterRegisters {
    return this.#machines.get(id)?.registers ?? fail();
  }
}

/** Restarts voters at random, while messages are late or lost. */
async function restartAtRandom(parts: VoterParts, seed: number): Promise<void> {
  const cluster = new Cluster(parts, seed);
  const { random, time } = cluster;
  const voters = seed % 4 === 0 ? [...THREE, "d", "e"] : THREE;
  for (const id of voters) cluster.start(id, voters);
  await cluster.pass(FOUNDING);
  const [loss, latency] = seed % 2 === 0 ? [0, 5] : [0.1, 100];
  cluster.delayOf = () => random() < loss ? null : latency * random();
  for (let left = 2 + 3 * voters.length * random(); left > 0; left--) {
    const id = voters[Math.floor(voters.length * random())] ?? "";
    if (cluster.kill(id)) {
      time.after(1_500 * random() ** 3, () => cluster.start(id, voters));
    }
    await cluster.pass(3_000 * random() ** 2);
  }
  await cluster.checkHealed(voters, `seed ${seed}`);
}

/** The only voter gives votes to two others, and loses its disk before they have adopted these. */
async function loseWhileGrowing(parts: VoterParts): Promise<void> {
  const cluster = new Cluster(parts, 3);
  cluster.start("a", ["a"]);
  await cluster.pass(2_000);
  const asking = new Set<string>();
  // Each of the two waits for an answer of the other one.
  cluster.delayOf = (from, to, kind) => {
    if (to === "a" && kind === "hello") asking.add(from);
    return from === "a" || to === "a" ? 1 : null;
  };
  for (const id of ["b", "c"]) cluster.start(id, THREE);
  while ((await cluster.membersOf("a")).length === 1) await cluster.pass(5);
  asking.clear();
  while (asking.size < 2) await cluster.pass(5);
  await cluster.pass(10);
  cluster.kill("a");
  cluster.start("a", THREE);
  await cluster.pass(3_000);
  await cluster.checkHealed(THREE);
  // They would have had a majority of their own until then.
  assertEquals(cluster.warnings.filter((one) => /old votes/.test(one)), []);
}

/** Join requests of earlier runs of two voters arrive late. */
async function requestLate(parts: VoterParts): Promise<void> {
  const cluster = new Cluster(parts, 1);
  for (const id of THREE) cluster.start(id, THREE);
  await cluster.pass(FOUNDING);
  const members = await cluster.membersOf("a");
  for (const id of ["b", "c"]) {
    const request = {
      isFounder: false,
      member: { id, uid: "old" },
      voters: THREE,
    };
    await cluster.registersOf("a").receive("hello", encodeHello(request));
  }
  await cluster.pass(20_000);
  assertEquals([await cluster.membersOf("a"), cluster.warnings], [members, []]);
}

/** The last disk is lost when only the founder has heard that its voter went on alone. */
function loseSuccessor(parts: VoterParts): Promise<void> {
  return restartAtRandom(parts, 798890997);
}

Deno.test("voters that lose their last disk during a recovery begin again only once", () =>
  loseSuccessor({ VoterRegisters }));

Deno.test("voters that accept a loss keep their votes after late join requests", () =>
  requestLate({ VoterRegisters }));

testSeeds(
  "voters that accept a loss decide together again, however many have lost their disks",
  20,
  async (seed) => {
    await restartAtRandom({ VoterRegisters }, seed);
  },
);

Deno.test("a voter that begins again does not decide beside those that it has given votes", () =>
  loseWhileGrowing({ VoterRegisters }));

Deno.test("five voters go on with the newest state of the two disks that are left", async () => {
  const cluster = new Cluster({ VoterRegisters }, 1);
  const voters = [...THREE, "d", "e"];
  for (const id of voters) cluster.start(id, voters);
  await cluster.pass(FOUNDING);
  cluster.delayOf = (from, to) => from === "a" || to === "a" ? null : 1;
  const registers = cluster.registersOf("b");
  const value = new Uint8Array([7]);
  const change = registers.read("key")
    .then(({ version }) => registers.change("key", version, value));
  await Promise.all([change, cluster.pass(20_000)]);
  for (const id of voters.slice(2)) cluster.kill(id);
  cluster.delayOf = () => 1;
  for (const id of voters.slice(2)) cluster.start(id, voters);
  await cluster.checkHealed(voters);
  const read = cluster.registersOf("e").read("key");
  await cluster.pass(5_000);
  assertEquals((await read).value, value);
});

Deno.test("voters that accept no loss wait, and name the option", async () => {
  const cluster = new Cluster({ VoterRegisters }, 1);
  cluster.acceptsLoss = false;
  for (const id of THREE) cluster.start(id, THREE);
  await cluster.pass(FOUNDING);
  const members = await cluster.membersOf("a");
  for (const id of ["b", "c"]) cluster.kill(id);
  for (const id of ["b", "c"]) cluster.start(id, THREE);
  await cluster.pass(30_000);
  assertEquals(await cluster.membersOf("a"), members);
  const named = /lost their votes: "b", "c"\. .* `acceptLoss: true`/;
  assertEquals(cluster.warnings.filter((one) => named.test(one)).length, 3);
});

Deno.test("a change is unsure if its proposer is, also at the first attempt", async () => {
  const time = new VirtualClock();
  const answer = encodeCommandAnswer({ kind: "unsure" }, 1);
  const registers = new VoterRegisters({
    id: "client",
    voters: THREE,
    commandTimeout: 300,
    counters: newCounts(),
    clock: time,
    wallClock: () => 1,
    random: seededRandom(1),
    openTable: () => fail(),
    others: () => THREE,
    warn: () => {},
    send: () => Promise.resolve(answer),
  });
  const change = (): Promise<unknown> => registers.change("key", 0, null);
  const { reason } = await assertRejects(change, CoordinationError);
  assertEquals(reason, "unsure");
  await registers.close();
});

Deno.test("a voter that only confirms a state has no old copy if it forgets that state", async () => {
  const table = await memoryStorage().open({ cluster: "test", name: "one" });
  const answer = encodeVoteAnswer({ kind: "ok", ballot: 8, state: null });
  const ballots = new Ballots(await Voter.open(table, "a", "1", () => 0), {
    id: "a",
    voters: THREE,
    commandTimeout: 300,
    counters: newCounts(),
    clock: new VirtualClock(),
    wallClock: () => 1,
    random: () => 0,
    openTable: () => fail(),
    others: () => THREE,
    warn: () => {},
    send: () => Promise.resolve(answer),
  });
  const member = { id: "b", uid: "2" };
  const voters = { n: 1, founded: 1, members: [member] };
  const forgotten = { kind: "ok", ballot: 0, state: null, member } as const;
  for (const kind of ["confirm", "accept"] as const) {
    await ballots.ask(voters, { kind, ballot: 8, state: null });
    assertEquals(ballots.isOutdated(forgotten), kind === "accept");
  }
});

/** Planted faults, each with the scenario that finds it. */
const FAULTS: Readonly<
  Record<string, Mutation & { run(parts: VoterParts): Promise<void> }>
> = {
  "a node without a vote drops earlier answers if it is checked": {
    file: "membership.ts",
    code: "if (isBlank && follows || mayBeReplaced) this",
    fault: "if (isBlank && follows) this",
    run: loseWhileGrowing,
  },
  "a join request does not prove that a disk is lost": {
    file: "membership.ts",
    code: "isMajority(left.length, members.length)",
    fault: "false",
    run: requestLate,
  },
  "a founder that knows the lost configuration founds no other one": {
    file: "membership.ts",
    code: "if (isRecoverable) return;",
    fault: "",
    run: loseSuccessor,
  },
  "only the first voter with its disk goes on": {
    file: "membership.ts",
    code: "(left[0] ?? members[0])?.id === voter.id",
    fault: "true",
    run: search,
  },
  "a voter whose place another disk has got begins again": {
    file: "membership.ts",
    code: "this.#voter?.isReplaced;",
    fault: "false;",
    run: search,
  },
};

async function search(parts: VoterParts): Promise<void> {
  for (let seed = 1; seed <= 200; seed++) await restartAtRandom(parts, seed);
}

for (const [rule, { run, ...fault }] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `the scenarios of lost disks find a broken rule: ${rule}`,
    fault,
    ["voters.ts"],
    async (parts) => {
      assert(hasVoters(parts));
      await assertRejects(() => run(parts), Error, "Values are not equal");
    },
  ));
}
