/**
 * Voters under faults: messages are late, lost, repeated and cut off in one direction. Machines
 * crash, sleep and lose their disks. The results of all calls must be linearizable, and at the
 * end every call must get an answer. In some runs, a single voter gets two others beside it.
 */
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { Disk } from "../../sim/disk.ts";
import type { StoredRow } from "../../storage/types.ts";
import { newCounts } from "../counters.ts";
import { RegisterHistory } from "../suites/history.ts";
import { MachineRun, passTime } from "./_machine.ts";
import type { VoterRegisters } from "../paxos/voters.ts";
import type { MessageResult } from "../paxos/voters_context.ts";

const MACHINES = 5;
/** End of all faults, in ms. */
const HEALED = 12_000;
/** Time at which all nodes must answer again, in ms. */
const END = 20_000;
const CLIENTS = 120;

/** The code under test. */
export interface VoterParts {
  readonly VoterRegisters: typeof VoterRegisters;
}

/** Returns true for a module with voters, such as one with a planted fault. */
export function hasVoters(module: object): module is VoterParts {
  return "VoterRegisters" in module;
}

interface Machine {
  run: MachineRun;
  disk: Disk;
  registers: VoterRegisters | null;
  /** `true` from the loss of its disk until it has its vote again. */
  isRestoring: boolean;
  /** `true` once its current process has its vote, or can use those of others. */
  isReady: boolean;
  /** `true` if its disk holds a vote, so that a voter beside it may lose its own. */
  isVoter: boolean;
  /** Time at which its process is started with all voters. Before, it knows only the first one. */
  updatedAt: number;
}

/** The result of a run. */
export interface VoterRun {
  /** The broken rule, or `null`. */
  readonly broken: string | null;
  /** Number of calls with a result, and of lost disks. */
  readonly calls: number;
  readonly lostDisks: number;
}

/**
 * Runs a scenario. If it `grows`, all begins with a single voter. A majority always keeps its disks, so
 * `acceptsLoss` must change nothing.
 */
export async function runVoters(
  { VoterRegisters }: VoterParts,
  seed: number,
  { grows = false, acceptsLoss = false } = {},
): Promise<VoterRun> {
  const random = seededRandom(seed);
  const below = (limit: number): number => Math.floor(random() * limit);
  const time = new VirtualClock();
  const voters = ["n0", "n1", "n2", ...grows || below(4) ? [] : ["n3", "n4"]];
  const first = grows ? below(voters.length) : -1;
  /** Directions in which messages are lost. */
  const cuts = new Set<string>();
  const history = new RegisterHistory(() => time.now());
  let loss = [0, 0.02, 0.15][below(3)] ?? 0;
  let latency = [1, 6, 200, 800][below(4)] ?? 6;
  let lostDisks = 0;
  let isAlone = false;

  const machines: Machine[] = Array.from({ length: MACHINES }, (_, id) => ({
    run: new MachineRun(time),
    disk: new Disk(),
    registers: null,
    isRestoring: false,
    isReady: false,
    isVoter: false,
    // The last one is never started with all of them.
    updatedAt: !grows ? 0 : id < 4 ? below(HEALED - 2_000) : Infinity,
  }));
  /** Is called during the next commit. */
  let atCommit: (() => void) | null = null;

  function arrives(from: number, to: number): boolean {
    return !cuts.has(`${from}>${to}`) && random() >= loss;
  }

  function start(id: number): void {
    const machine = machines[id];
    if (!machine) return;
    const run = new MachineRun(time, 0.97 + 0.06 * random());
    const storage = machine.disk.attach({ clock: run, random });
    const isUpdated = time.now() >= machine.updatedAt;
    const registers = new VoterRegisters({
      id: `n${id}`,
      voters: isUpdated ? voters : [`n${first}`],
      clock: run,
      wallClock: run.wallClock,
      random,
      acceptsLoss,
      commandTimeout: 200 * (id + 1),
      counters: newCounts(),
      async openTable() {
        const table = await storage.open({ cluster: "test", name: "one" });
        const commit = (rows: readonly StoredRow[]): Promise<void> => {
          const planned = atCommit;
          atCommit = null;
          if (planned) time.after(15 * random(), planned);
          return table.commit(rows);
        };
        return { read: () => table.read(), close: () => table.close(), commit };
      },
      others: () => machines.keys().map((id) => `n${id}`),
      warn: (message) =>
        void (isAlone ||= message.includes("their votes, so node")),
      send(to, kind, bytes, timeout) {
        const { promise, resolve } = Promise.withResolvers<MessageResult>();
        run.after(timeout, () => resolve("lost"));
        const other = Number(to.slice(1));
        // A message may arrive twice. A proposer that accepts a loss forgets which changes were made, so it
        // only recognizes those that are marked as retries.
        const isRepeated = below(30) === 0 && time.now() < HEALED &&
          !(acceptsLoss && kind === "order");
        for (let copies = isRepeated ? 2 : 1; copies > 0; copies--) {
          if (!arrives(id, other)) continue;
          time.after(latency * random(), () => {
            const target = machines[other];
            target?.run.run(async () => {
              const answer = await target.registers
                ?.receive(kind, bytes.slice()).catch(() => null);
              if (!answer || !arrives(other, id)) return;
              time.after(
                latency * random(),
                () => run.run(() => resolve(answer)),
              );
            });
          });
        }
        return promise;
      },
    });
    Object.assign(machine, { run, registers, isReady: false });
    registers.ready.then(() => {
      if (machine.run !== run) return;
      machine.isRestoring = false;
      machine.isReady = true;
      machine.isVoter = isUpdated;
    }, () => {});
  }

  function crash(id: number, losesDisk: boolean): void {
    const machine = machines[id];
    if (!machine?.registers) return;
    machine.run.kill();
    if (losesDisk) {
      machine.isRestoring = true;
      machine.isVoter = false;
      machine.disk = new Disk();
      lostDisks++;
    }
    const { run } = machine;
    time.after(
      below(below(2) ? 100 : 2_000),
      () => machine.run === run && start(id),
    );
  }

  /** Empties a disk, unless half of the voters or more would then be restoring theirs. */
  function loseDisk(id: number): void {
    const voting = machines.slice(0, voters.length);
    const lost = voting.filter(({ isRestoring }) => isRestoring).length;
    // With an empty disk, a node that knows only itself begins again alone.
    const isOnly = id === first &&
      (time.now() < (machines[id]?.updatedAt ?? 0) ||
        voting.some(({ isVoter }, other) => other !== id && !isVoter));
    if (2 * (lost + 1) < voters.length && !isOnly) crash(id, true);
  }

  /** A client reads a key, and usually changes it. */
  async function call(id: number, key: string, value: string | null) {
    const registers = machines[id]?.registers;
    if (!registers || !machines[id]?.run.isRunning) return;
    const register = await history.read(registers, key);
    if (register === null || below(4) === 0) return;
    await history.change(registers, key, register.version, value);
  }

  for (const [id, { updatedAt }] of machines.entries()) {
    time.after(below(500), () => start(id));
    if (grows && id < 4) time.after(updatedAt, () => crash(id, false));
  }
  for (let client = 0; client < CLIENTS; client++) {
    const value = below(3) ? `${client}` : null;
    time.after(
      below(HEALED),
      () => call(below(MACHINES), "ab"[below(2)] ?? "", value),
    );
  }
  // The founder may lose its disk while others learn the configuration from it.
  if (!grows && below(2)) time.after(below(2_500), () => loseDisk(0));
  const theme = below(5);
  for (let left = below(30); left > 0; left--) {
    time.after(below(HEALED - 2_000), () => {
      const id = below(MACHINES);
      const kind = below(2) ? theme : below(5);
      if (kind === 0) return crash(id, false);
      if (kind === 1) {
        atCommit = () => machines.forEach((_, id) => crash(id, false));
        return;
      }
      if (kind === 2) return loseDisk(below(voters.length));
      if (kind === 3) {
        const { run } = machines[id] ?? {};
        run?.stop(below(2) === 0);
        time.after(below(2_000), () => run?.resume());
        return;
      }
      for (const other of machines.keys()) {
        if (below(2)) cuts.add(`${id}>${other}`);
        if (below(2)) cuts.add(`${other}>${id}`);
      }
      time.after(below(2_000), () => cuts.clear());
    });
  }
  time.after(HEALED, () => {
    atCommit = null;
    loss = 0;
    latency = 6;
    cuts.clear();
  });
  await passTime(time, END);
  // Each one of three voters may fail.
  const failed = grows ? machines[below(voters.length)] : undefined;
  failed?.run.kill();
  const last = await Promise.all([
    Promise.all(
      machines.filter((machine) => machine !== failed).map(({ registers }) =>
        registers ? history.read(registers, "a") : null
      ),
    ),
    passTime(time, END + 15_000),
  ]);
  for (const { run } of machines) run.kill();
  const wrong = history.contradiction();
  const broken = wrong !== null
    ? `No order explains ${JSON.stringify(wrong)}`
    : isAlone
    ? "A voter went on alone although a majority had their disks"
    : last[0].includes(null)
    ? "A node got no answer although all were up"
    : machines.some(({ isReady }) => !isReady)
    ? `Nodes are not ready although all are up: ${
      [...machines.keys()].filter((id) => !machines[id]?.isReady)
    }`
    : null;
  return { broken, calls: history.calls.length, lostDisks };
}
