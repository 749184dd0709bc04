/**
 * One simulated run of a store. The nodes start and meet. Then clients send requests while
 * faults happen. After the last fault, the network heals, stopped machines start again, and all
 * nodes must converge. In the end, the history of the clients is checked.
 */
import { isPromise } from "../common/callbacks.ts";
import {
  type Fault,
  InvariantError,
  type ScenarioRun,
  type VirtualMachine,
  type VirtualNetwork,
} from "@devts/routing/testing";
import { ConnectionError } from "@devts/transport";
import { Node } from "../node.ts";
import { WriteError } from "../state/errors.ts";
import type { AnyEvents, NodeParts } from "../types.ts";
import { Disk } from "./disk.ts";
import {
  type History,
  type Operation,
  Recorder,
  type Running,
} from "./history.ts";
import { checkHistory, converges, HistoryError } from "./oracles.ts";
import { simulatedParts } from "./parts.ts";
import type { Program, StoreScenario } from "./scenario.ts";
import type { ClientRequest, ScriptStep } from "./script.ts";

/** Name of the measured time that a run took to converge. */
export const CONVERGED = "converged after all was well (ms)";
/** Time in which all nodes must have met, in ms. */
const MEETING = 60_000;
/** Interval between comparisons of the nodes after the last fault, in ms. */
const EVERY = 100;
/** Maximum time until client requests return, in ms: longer than a write waits for replicas. */
const RETURN = 11_000;

/** One run of the program on a machine. */
interface MachineRun<S> {
  /** Identifies the run in the history. */
  readonly session: string;
  /** `null` until the store has started. */
  store: S | null;
}

/** Runs a script once. */
export class Trial<S> {
  readonly #run: ScenarioRun<ScriptStep>;
  readonly #ids: readonly string[];
  readonly #keys: readonly string[];
  readonly #scenario: StoreScenario<S>;
  readonly #network: VirtualNetwork;
  readonly #recorder: Recorder;
  readonly #programs = new Map<string, MachineRun<S>>();
  readonly #nodes = new Map<string, Node<AnyEvents>>();
  readonly #disks = new Map<string, Disk>();
  /** Errors of programs that failed to start. */
  readonly #failures: unknown[] = [];
  #values = 0;
  #started = 0;

  constructor(
    run: ScenarioRun<ScriptStep>,
    ids: readonly string[],
    keys: readonly string[],
    scenario: StoreScenario<S>,
  ) {
    this.#run = run;
    this.#ids = ids;
    this.#keys = keys;
    this.#scenario = scenario;
    this.#network = run.network({
      latency: 2,
      jitter: 8,
      loss: 0.01,
      backoff: true,
      giveUp: 30_000,
      dialTimeout: 5_000,
    });
    this.#recorder = new Recorder(() => this.#network.clock.now());
  }

  get history(): History {
    return this.#recorder.history;
  }

  async run(settle: number): Promise<Record<string, number>> {
    const { clock } = this.#network;
    for (const id of this.#ids) {
      this.#network.machine(id, {
        connectionError: ConnectionError,
        start: (machine) => this.#start(machine),
      });
    }
    await clock.passUntil(() => this.#isWhole(), MEETING);
    const { script } = this.#run;
    this.#network.play(script.filter(isFault));
    for (const step of script) {
      if (!isFault(step)) clock.after(step.at, () => this.#request(step));
    }
    const end = Math.max(0, ...script.map((one) => one.at + (one.for ?? 0)));
    await clock.pass(end + 1);
    this.#network.healAll();
    for (const machine of this.#network.machines) {
      if (!machine.running) machine.restart();
    }
    const healed = clock.now();
    const converged = await this.#converge(healed + settle);
    while (this.#isAsked() && clock.now() < healed + RETURN) {
      await clock.pass(EVERY);
    }
    // A write may have taken effect meanwhile, and gets the same time to spread.
    if (clock.now() > converged) await this.#converge(clock.now() + settle);
    await this.#readAll();
    this.#check();
    return { [CONVERGED]: converged - healed };
  }

  #start(machine: VirtualMachine): void {
    const { id } = machine;
    const own: MachineRun<S> = {
      session: `${id}#${++this.#started}`,
      store: null,
    };
    this.#programs.set(id, own);
    const disk = this.#disks.getOrInsertComputed(id, () => new Disk());
    const storage = disk.attach(machine);
    const parts = simulatedParts(machine);
    let node: Node<AnyEvents> | null = null;
    const program: Program = {
      id,
      ids: this.#ids,
      storage,
      parts,
      createNode<E extends object>(overrides: Partial<NodeParts> = {}) {
        const made = new Node<E>({ ...parts, ...overrides });
        node = made;
        return made;
      },
      use(one) {
        node = one;
      },
    };
    const begin = async (): Promise<void> => {
      own.store = await this.#scenario.start(program);
      if (node === null) {
        throw new TypeError(
          `Cannot run "${id}": start() called neither createNode() nor use()`,
        );
      }
      this.#nodes.set(id, node);
      node.listen(`virtual://${id}`);
      const others = this.#ids.filter((one) => one !== id);
      node.join(...others.map((one) => `virtual://${one}`));
    };
    begin().catch((error) => this.#failures.push(error));
  }

  #isWhole(): boolean {
    this.#throwFailure();
    if (this.#nodes.size !== this.#ids.length) return false;
    return this.#ids.every((id) =>
      this.#nodes.get(id)?.members.size === this.#ids.length - 1
    );
  }

  #request({ do: kind, node, key }: ClientRequest): void {
    const program = this.#programs.get(node);
    if (!program?.store || !this.#isUp(node)) return;
    const { store, session } = program;
    if (kind === "read") {
      this.#read(store, node, session, key, false);
      return;
    }
    const value = kind === "write" ? `v${++this.#values}` : undefined;
    this.#write(store, { kind, node, session, key, value, isFinal: false });
  }

  async #write(
    store: S,
    operation: Pick<
      Operation,
      "kind" | "node" | "session" | "key" | "value" | "isFinal"
    >,
  ): Promise<void> {
    const { key, value, session, node } = operation;
    const running = this.#recorder.begin(operation);
    const before = this.#scenario.version?.(store, key);
    let result: unknown;
    try {
      result = value === undefined
        ? this.#scenario.delete?.(store, key)
        : this.#scenario.write(store, key, value);
    } catch (error) {
      this.#recorder.end(running, { outcome: "fail", error });
      return;
    }
    // Some stores apply a write at once, others later. If a later write has replaced it by
    // then, only reads show its version.
    const version = this.#scenario.version?.(store, key);
    if (version !== before) this.#recorder.version(running, version);
    try {
      await result;
      if (!this.#isAlive(node, session)) return;
      if (version === before) this.#noteLate(running, store, key, value);
      this.#recorder.end(running, { outcome: "ok" });
    } catch (error) {
      const outcome = isRefused(error) ? "fail" : "unknown";
      this.#recorder.end(running, { outcome, error });
    }
  }

  /** Records the version of a write that was applied late, if no later one has replaced it. */
  #noteLate(
    running: Running,
    store: S,
    key: string,
    value: string | undefined,
  ): void {
    const version = this.#scenario.version?.(store, key);
    if (version === undefined) return;
    const read = this.#scenario.read(store, key);
    if (isPromise(read)) read.catch(() => {});
    else if (read === value) this.#recorder.version(running, version);
  }

  async #read(
    store: S,
    node: string,
    session: string,
    key: string,
    isFinal: boolean,
  ): Promise<void> {
    const running = this.#recorder.begin({
      kind: "read",
      node,
      session,
      key,
      value: undefined,
      isFinal,
    });
    try {
      const read = this.#scenario.read(store, key);
      const value = isPromise(read) ? await read : read;
      if (!this.#isAlive(node, session)) return;
      const version = this.#scenario.version?.(store, key);
      this.#recorder.end(running, { outcome: "ok", value, version });
    } catch (error) {
      this.#recorder.end(running, { outcome: "fail", error });
    }
  }

  /**
   * Waits until all nodes have the same contents; returns the time.
   *
   * @throws {InvariantError} If they differ at `limit`.
   */
  async #converge(limit: number): Promise<number> {
    const { clock } = this.#network;
    for (;;) {
      this.#throwFailure();
      if (this.#isWhole() && await this.#isSame()) return clock.now();
      if (clock.now() >= limit) {
        await this.#readAll();
        this.#invariant(() => converges(this.history));
        throw new InvariantError(
          "all nodes converge",
          clock.now(),
          null,
          new Error(
            "the nodes have not met again in time, or their hashes differ",
          ),
        );
      }
      await clock.pass(EVERY);
    }
  }

  async #isSame(): Promise<boolean> {
    const texts = new Set<string>();
    for (const id of this.#ids) {
      const store = this.#programs.get(id)?.store;
      if (store === undefined || store === null) return false;
      const text = this.#scenario.hash?.(store) ?? await this.#valuesOf(store);
      if (text === null) return false;
      texts.add(text);
      if (texts.size > 1) return false;
    }
    return true;
  }

  /** Returns the values of all keys as a string; `null` if a read fails. A read may ask other nodes, so time passes. */
  async #valuesOf(store: S): Promise<string | null> {
    const reads = this.#keys.map((key) => this.#scenario.read(store, key));
    const values = await this.#network.clock.settle(
      Promise.all(reads).catch(() => null),
    );
    return values && JSON.stringify(values);
  }

  /** Returns true if a client waits for a program that runs. */
  #isAsked(): boolean {
    return this.history.some(({ returned, node, session }) =>
      returned === null && this.#isAlive(node, session)
    );
  }

  async #readAll(): Promise<void> {
    const reads: Promise<void>[] = [];
    for (const node of this.#ids) {
      const program = this.#programs.get(node);
      if (!program?.store) continue;
      for (const key of this.#keys) {
        reads.push(this.#read(program.store, node, program.session, key, true));
      }
    }
    await this.#network.clock.settle(Promise.all(reads));
  }

  #check(): void {
    const { check = checkHistory } = this.#scenario;
    const stores = new Map<string, S>();
    for (const [id, { store }] of this.#programs) {
      if (store !== null) stores.set(id, store);
    }
    this.#invariant(() => check(this.history, stores));
  }

  /** Runs a check. The name of the broken rule identifies the failure while the script is shrunk. */
  #invariant(check: () => void): void {
    try {
      check();
    } catch (error) {
      const rule = error instanceof HistoryError ? error.rule : "check";
      const now = this.#network.clock.now();
      throw new InvariantError(rule, now, null, error);
    }
  }

  #isAlive(node: string, session: string): boolean {
    return this.#programs.get(node)?.session === session && this.#isUp(node);
  }

  #isUp(node: string): boolean {
    return this.#network.machines.some(({ id, running }) =>
      id === node && running
    );
  }

  #throwFailure(): void {
    for (const failure of this.#failures) throw failure;
  }
}

function isFault(step: ScriptStep): step is Fault {
  return step.do !== "write" && step.do !== "delete" && step.do !== "read";
}

function isRefused(error: unknown): boolean {
  return error instanceof WriteError &&
    (error.reason === "clock" || error.reason === "closed");
}
