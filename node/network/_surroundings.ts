/** The surroundings of a node that joins a cluster. Contains no tests. */
import type { NodeId, Peer } from "@devts/routing";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { Log, pass, peer } from "../tests/_support.ts";
import { CallSites } from "../common/call_sites.ts";
import { Diagnostics } from "../diagnostics.ts";
import type { DialResult } from "./dialer.ts";

export const FAILED: DialResult = {
  type: "failed",
  error: new Error("refused"),
};

/** The network and the members, as one node sees them. */
export class Surroundings {
  readonly clock = new VirtualClock();
  readonly log = new Log();
  /** The IP addresses of each name. */
  readonly names = new Map<string, readonly string[]>();
  /** Returns what answers at an address. */
  answer: (place: string) => DialResult = () => FAILED;
  /** Addresses that were dialled, in order. */
  dialled: string[] = [];
  /** Linked members. */
  readonly links = new Set<NodeId>();
  /** Members that are reached without a link. */
  readonly relayed = new Set<NodeId>();
  /** Addresses that members announce. */
  readonly announced = new Map<NodeId, readonly string[]>();
  readonly candidates = new Map<NodeId, Peer>();
  /** Addresses that this node announces. */
  own: readonly string[] = [];
  /** Addresses at which only this node answers. */
  bound: readonly string[] = [];
  /** Number of running dials, and its maximum. */
  running = 0;
  maxRunning = 0;
  readonly options = {
    cluster: "test",
    policy: { security: null, insecure: false },
    clock: this.clock,
    random: seededRandom(1),
    diagnostics: new Diagnostics("ada", this.log, this.clock),
    callSites: new CallSites(),
    transport: {
      schemes: ["tcp"],
      resolve: (address: string) => {
        const { hostname } = new URL(address);
        const ips = this.names.get(hostname) ?? [];
        return Promise.resolve(ips.map((ip) => ({ host: hostname, ip })));
      },
    },
    dialer: {
      dial: async (
        address: string,
        { at }: { at?: { host: string; ip: string } } = {},
      ): Promise<DialResult> => {
        const place = at ? address.replace(at.host, at.ip) : address;
        this.dialled.push(place);
        this.maxRunning = Math.max(this.maxRunning, ++this.running);
        await new Promise<void>((resolve) => this.clock.after(10, resolve));
        this.running--;
        const result = this.answer(place);
        if (result.type !== "linked") return result;
        const isKnown = this.links.has(result.id);
        this.links.add(result.id);
        return { ...result, isKnown };
      },
    },
    members: () =>
      [...this.links, ...this.relayed].map((id) => ({
        ...peer(id),
        addresses: this.announced.get(id) ?? [],
      })),
    hasMetOldNode: () => false,
    candidates: () => this.candidates,
    addresses: () => this.own,
    bound: () => this.bound,
    isLinked: (id: NodeId) => this.links.has(id),
    isReachable: (id: NodeId) => this.links.has(id) || this.relayed.has(id),
  };

  /** Returns the addresses that are dialled within some time, each once. */
  async dialledWithin(time: number): Promise<string[]> {
    this.dialled = [];
    await pass(this.clock, time);
    return [...new Set(this.dialled)].sort();
  }
}
