/**
 * Nodes that call `deliver` under faults, and a check that each outcome is correct.
 *
 * @module
 */

import { names } from "./cluster.ts";
import { within } from "./messages.ts";
import type { Parts } from "./parts.ts";
import { DeliveryError, type DeliveryOutcome, Node } from "@devts/node";
import { simulatedParts } from "@devts/node/testing";
import type {
  Fault,
  Scenario,
  TimedFault,
  VirtualMachine,
  VirtualNetwork,
} from "@devts/routing/testing";
import { ConnectionError } from "@devts/transport";

/** Number of calls of all nodes together, and number of faults. */
const CALLS = 40;
const FAULTS = 3;
/** Time in which they all begin, in ms. */
const LENGTH = 4_000;
/** Longest duration of a fault, in ms. */
const FAULT_LENGTH = 3_000;
/** Longest time until all nodes know each other, and time to learn their handlers, in ms. */
const FORMING = 60_000;
const LEARNING = 2_000;
/** Time limits of a call, and of one member of a group, in ms. */
const TIMEOUT = 6_000;
const ACK_TIMEOUT = 1_500;
/** Time in which a call settles after its time limit, in ms. */
const LATE = 200;
/** Time in which a call to all nodes settles if some leave, in ms. */
const SOON = 3_000;

/** A call of `deliver`. Numbers from 0 to 1 choose the sender, the event and the options. */
interface Call extends TimedFault {
  readonly do: "call";
  readonly sender: number;
  readonly what: number;
  readonly acks: number;
  readonly target: number;
}

/** Closes or drains a node, and starts it again `for` ms later. */
interface Leave extends TimedFault {
  readonly do: "close";
  readonly node: string;
  readonly drains: boolean;
  readonly for: number;
}

/** One step of a run. */
type Step = Call | Fault | Leave;

/** Events of the scenario. The data is the number of the call. */
interface Events {
  /** Handled by all nodes, at once or up to 400 ms later. */
  set(number: number): void;
  /** Handled by one member of a group. */
  job(number: number): void;
  /** Like `set`, but the handlers of some nodes fail. */
  flaky(number: number): void;
}

/** Number of times that one run of a node began, completed and failed to handle an event. */
interface Handled {
  begun: number;
  ended: number;
  failed: number;
}

/** One run of a node, from its start to its end. */
interface NodeRun {
  readonly node: Node<Events>;
  readonly machine: VirtualMachine;
  readonly number: number;
  readonly handled: Map<string, Handled>;
  isLeaving: boolean;
}

/** A call, and its result. */
interface CallRecord {
  readonly name: keyof Events;
  readonly number: number;
  readonly sender: NodeRun;
  readonly acks: "all" | "quorum" | number;
  readonly at: number;
  /** Time at which it settled, or `null` before. */
  settledAt: number | null;
  /** True if its promise resolved. */
  hasResolved: boolean;
  outcome: DeliveryOutcome | null;
}

/**
 * Delivers events to all nodes and to groups under loss, partitions, stalls and crashes:
 *
 * - each node that an outcome lists as acknowledged has handled the event;
 * - no node handles an event twice in one run;
 * - each call settles within its time limit.
 */
export function deliveries(parts: Parts): Scenario<Step> {
  return scenario("deliveries", parts, anyFault, null);
}

/**
 * Delivers events while nodes only close or drain, and start again. If all nodes have links to each
 * other, calls must settle soon, and may only miss nodes that had left.
 */
export function leaving(parts: Parts): Scenario<Step> {
  return scenario(
    "leaving",
    parts,
    anyLeave,
    parts.router.relays ? null : SOON,
  );
}

function scenario(
  name: string,
  parts: Parts,
  fault: (random: () => number) => Fault | Leave,
  soon: number | null,
): Scenario<Step> {
  return {
    name,
    isAsync: true,
    script: (random) => [
      ...Array.from({ length: CALLS }, (): Call => ({
        at: Math.floor(LENGTH * random()),
        do: "call",
        sender: random(),
        what: random(),
        acks: random(),
        target: random(),
      })),
      ...Array.from({ length: FAULTS }, () => fault(random)),
    ],
    async run(run) {
      const network = run.network({
        latency: 1,
        jitter: 5,
        loss: 0.02,
        backoff: true,
        giveUp: 30_000,
      });
      const { clock } = network;
      const test = new Test(network, parts);
      await test.form();
      const faults: Fault[] = [];
      for (const step of run.script) {
        if (step.do === "call") clock.after(step.at, () => test.call(step));
        else if (step.do === "close") {
          clock.after(step.at, () => test.leave(step));
        } else faults.push(step);
      }
      network.play(faults);
      await clock.pass(LENGTH + TIMEOUT + LATE);
      return test.check(soon);
    },
  };
}

const NODES = 4;

function anyLeave(random: () => number): Leave {
  return {
    at: Math.floor(LENGTH * random()),
    do: "close",
    node: names(NODES)[Math.floor(NODES * random())] ?? "",
    drains: random() < 0.5,
    for: Math.floor(FAULT_LENGTH * random()),
  };
}

function anyFault(random: () => number): Fault {
  const at = Math.floor(LENGTH * random());
  const ids = names(NODES);
  const node = ids[Math.floor(NODES * random())] ?? "";
  const others = ids.filter((id) => id !== node);
  const length = Math.floor(FAULT_LENGTH * random());
  switch (Math.floor(6 * random())) {
    case 0:
      return { at, do: "crash", node, how: "links", for: length };
    case 1:
      return { at, do: "crash", node, how: "silence", for: length };
    case 2:
      return { at, do: "stall", node, for: length };
    case 3:
      return {
        at,
        do: "cut",
        from: [node],
        to: others,
        how: "links",
        for: length,
      };
    case 4:
      return { at, do: "shape", shape: { loss: 0.3 }, for: length };
    default:
      return { at, do: "cut", from: [node], to: others, for: length };
  }
}

class Test {
  readonly #network: VirtualNetwork;
  readonly #runs = new Map<string, NodeRun[]>();
  readonly #calls: CallRecord[] = [];
  /** Time of the last call: a later one might not settle before the end of the run. */
  #calledUntil = 0;

  constructor(network: VirtualNetwork, parts: Parts) {
    this.#network = network;
    for (const id of names(NODES)) {
      this.#runs.set(id, []);
      network.machine(id, {
        connectionError: ConnectionError,
        start: (machine) => this.#boot(machine, parts),
      });
    }
  }

  /** Waits until all nodes know each other and their handlers. */
  async form(): Promise<void> {
    const { clock } = this.#network;
    await clock.passUntil(
      () =>
        this.#running.every(({ node }) => node.members.size === NODES - 1) &&
        this.#running.length === NODES,
      FORMING,
    );
    await clock.pass(LEARNING);
    this.#calledUntil = clock.now() + LENGTH;
  }

  call({ sender, what, acks, target }: Call): void {
    const from = this.#running[Math.floor(NODES * sender)];
    const to = names(NODES)[Math.floor(NODES * target)] ?? "";
    if (!from?.machine.running) return;
    const name = what < 0.4 ? "set" : what < 0.8 ? "job" : "flaky";
    const isNamed = name === "set" && what < 0.1 && to !== from.node.id;
    this.#deliver(
      from,
      name,
      acks < 0.6 ? "all" : acks < 0.8 ? "quorum" : 1,
      isNamed ? to : null,
    );
  }

  #deliver(
    from: NodeRun,
    name: keyof Events,
    acks: CallRecord["acks"],
    to: string | null,
  ): void {
    const call: CallRecord = {
      name,
      number: this.#calls.length,
      sender: from,
      acks,
      at: this.#network.clock.now(),
      settledAt: null,
      hasResolved: false,
      outcome: null,
    };
    this.#calls.push(call);
    const settle = (outcome: DeliveryOutcome, hasResolved: boolean): void => {
      call.settledAt = this.#network.clock.now();
      call.outcome = outcome;
      call.hasResolved = hasResolved;
    };
    from.node.deliver(call.name, call.number, {
      acks: call.acks,
      timeout: TIMEOUT,
      ackTimeout: ACK_TIMEOUT,
      ...to !== null && { to },
    }).then(
      (outcome) => settle(outcome, true),
      (error) =>
        settle(
          error instanceof DeliveryError
            ? error.outcome
            : { acknowledged: [], missing: [] },
          false,
        ),
    );
  }

  /** Closes or drains a node, and starts it again. */
  leave({ node: id, drains, for: absence }: Leave): void {
    const run = this.#runs.get(id)?.at(-1);
    if (run === undefined || !run.machine.running || run.isLeaving) return;
    run.isLeaving = true;
    const { node, machine } = run;
    const left = drains ? node.drain({ timeout: TIMEOUT }) : node.close();
    left.then(() => {
      machine.crash("links");
      this.#network.clock.after(absence, () => machine.restart());
    });
  }

  /** Throws if a call broke a promise of `deliver`. */
  check(soon: number | null): Record<string, number> {
    for (const call of this.#calls) {
      this.#checkCall(call);
      if (soon !== null) this.#checkSoon(call, soon);
    }
    for (const [id, runs] of this.#runs) {
      for (const { handled, number } of runs) {
        for (const [event, { begun }] of handled) {
          if (begun <= 1) continue;
          throw new Error(
            `run ${number} of "${id}" handled ${event} ${begun} times`,
          );
        }
      }
    }
    const settled = this.#calls.filter(({ outcome }) => outcome !== null);
    return {
      "calls": this.#calls.length,
      "calls that failed":
        settled.filter(({ hasResolved }) => !hasResolved).length,
      "jobs that two members began": this.#repeatedJobs,
    };
  }

  get #running(): readonly NodeRun[] {
    return [...this.#runs.values()].flatMap((runs) => runs.slice(-1));
  }

  get #repeatedJobs(): number {
    const jobs = this.#calls.filter(({ name }) => name === "job");
    return jobs.filter((call) => this.#handledBy(call).length > 1).length;
  }

  /** Returns the runs that began to handle the event of a call, with the ids of their nodes. */
  #handledBy({ name, number }: CallRecord): readonly [string, Handled][] {
    const all: [string, Handled][] = [];
    for (const [id, runs] of this.#runs) {
      for (const { handled } of runs) {
        const one = handled.get(`${name} ${number}`);
        if (one) all.push([id, one]);
      }
    }
    return all;
  }

  #checkCall(call: CallRecord): void {
    const { name, number, sender, at, outcome, settledAt } = call;
    const what = `${name} ${number} of "${sender.node.id}"`;
    const isAlive = this.#running.includes(sender) &&
      sender.machine.running;
    if (outcome === null) {
      if (!isAlive) return;
      throw new Error(`${what} has not settled`);
    }
    if ((settledAt ?? Infinity) - at > TIMEOUT + FAULT_LENGTH) {
      throw new Error(`${what} settled after ${(settledAt ?? 0) - at} ms`);
    }
    const handled = this.#handledBy(call);
    for (const { node } of outcome.acknowledged) {
      if (handled.some(([id, one]) => id === node && one.ended > 0)) continue;
      throw new Error(`"${node}" acknowledged ${what}, but did not handle it`);
    }
    for (const { node, reason } of outcome.missing) {
      const own = handled.filter(([id]) => id === node);
      if (reason === "unhandled" && own.length > 0) {
        throw new Error(`"${node}" handled ${what}, but reported no handler`);
      }
      if (reason === "handler" && !own.some(([, one]) => one.failed > 0)) {
        throw new Error(
          `"${node}" reported an error for ${what}, but had none`,
        );
      }
    }
    this.#checkCount(call, outcome, what);
  }

  /** Throws if a call waited for a node that had left. */
  #checkSoon(
    { name, number, sender, at, outcome, settledAt }: CallRecord,
    soon: number,
  ): void {
    if (name === "job" || outcome === null || sender.isLeaving) return;
    const what = `${name} ${number} of "${sender.node.id}"`;
    if ((settledAt ?? Infinity) - at > soon) {
      throw new Error(`${what} settled after ${(settledAt ?? 0) - at} ms`);
    }
    for (const { node, reason } of outcome.missing) {
      if (["left", "handler", "pending"].includes(reason)) continue;
      throw new Error(`${what} did not reach "${node}": ${reason}`);
    }
  }

  #checkCount(
    { acks, hasResolved }: CallRecord,
    { acknowledged, missing }: DeliveryOutcome,
    what: string,
  ): void {
    const all = acknowledged.length + missing.length;
    const needed = acks === "all"
      ? all
      : acks === "quorum"
      ? Math.floor(all / 2) + 1
      : acks;
    const isEnough = all > 0 && acknowledged.length >= needed;
    if (isEnough === hasResolved) return;
    throw new Error(
      `${acknowledged.length} of ${needed} required recipients acknowledged ${what}, but it ${
        hasResolved ? "resolved" : "rejected"
      }`,
    );
  }

  #boot(machine: VirtualMachine, parts: Parts): void {
    const { id, clock } = machine;
    const at = names(NODES).indexOf(id);
    // If the router relays, the nodes form a ring, so that they need relays.
    const neighbours = names(NODES).filter((other, place) =>
      other !== id && (!parts.router.relays || (place - at) % 2 !== 0)
    );
    const node = new Node<Events>({
      ...simulatedParts(machine),
      router: parts.router.make(),
      membership: parts.membership(),
      transport: within(machine.transport, neighbours),
    });
    const runs = this.#runs.get(id) ?? [];
    const handled = new Map<string, Handled>();
    const number = runs.length + 1;
    const run = { node, machine, number, handled, isLeaving: false };
    runs.push(run);
    // A call must not include a node that has just left.
    node.onSystem("leave", () => {
      if (this.#network.clock.now() > this.#calledUntil) return;
      this.#deliver(run, "set", "all", null);
    });
    const handle =
      (
        name: keyof Events,
        fails: (number: number) => boolean,
      ) =>
      (number: number): Promise<void> | void => {
        const key = `${name} ${number}`;
        const one = handled.get(key) ?? { begun: 0, ended: 0, failed: 0 };
        handled.set(key, one);
        one.begun++;
        const end = (): void => {
          if (!fails(number)) one.ended++;
          else {
            one.failed++;
            throw new Error("the handler fails");
          }
        };
        if (number % 3 > 0) return end();
        const { promise, resolve } = Promise.withResolvers<void>();
        clock.after(number * 37 % 400, resolve);
        return promise.then(end);
      };
    node.on("set", handle("set", () => false));
    node.on("flaky", handle("flaky", (number) => (number + at) % 3 === 0));
    if (at > 0) {
      node.on("job", handle("job", (number) => (number + at) % 4 === 0), {
        group: "workers",
      });
    }
    node.listen(`virtual://${id}`);
    for (const other of neighbours) node.join(`virtual://${other}`);
  }
}
