/**
 * A host for objects whose class this server lacks: see `../../coordination/stand_ins.ts`. It votes on their table and
 * stores replicas as any host does, and owns nothing.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import {
  hasLostDisk,
  tableCoordination,
  usable,
} from "../../coordination/coordination.ts";
import { acceptsLoss } from "../../coordination/inheritance.ts";
import type { StandIn, StandInFactory } from "../../coordination/stand_ins.ts";
import type { Coordination } from "../../coordination/types.ts";
import type { Storage } from "../../storage/types.ts";
import { Exchange, type ExchangeEvents } from "../peers/exchange.ts";
import { TIMES } from "./host.ts";
import { DiskPlacement } from "../placement/disk_placement.ts";
import { HostMonitor } from "../placement/host_monitor.ts";
import { SharedTable, type TableFollower } from "../placement/shared_table.ts";
import { nodeOf, type ObjectTable, withoutOwner } from "../placement/table.ts";
import { LEAVING, PING, Use } from "../wire/object_messages.ts";

/** Interval at which a stand-in checks its place in the table, in ms. */
const TICK = 250;

interface Settings {
  readonly storage: Storage;
  readonly copies: number;
  readonly partitions: number;
  readonly acceptLoss: boolean;
}

/** Returns the stand-in for objects with these settings. */
export const objectsStandIn: StandInFactory = (settings) => {
  const { copies, partitions, acceptLoss: own } = settings;
  if (!isCount(copies, 7) || !isCount(partitions, 0xffff)) return null;
  return (scope: Scope<ExchangeEvents>) => {
    const { storage } = internalsOf(scope).node;
    const options = typeof own === "boolean" ? { acceptLoss: own } : {};
    const acceptLoss = acceptsLoss(scope, options);
    const one = scope.use("table", tableCoordination({ acceptLoss }));
    // A single replica belongs on its owner, which may load only a part of a key.
    return storage && copies > 1
      ? new StandInHost(scope, one, { storage, copies, partitions, acceptLoss })
      : {
        get isRecovering(): boolean {
          return hasLostDisk(one);
        },
      };
  };
};

function isCount(value: unknown, max: number): value is number {
  return typeof value === "number" && Number.isInteger(value) && value >= 1 &&
    value <= max;
}

class StandInHost implements StandIn, TableFollower {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #coordination: Coordination;
  readonly #exchange: Exchange;
  readonly #table: SharedTable;
  readonly #hosts: HostMonitor;
  /** `null` until the storage is open. */
  #placement: DiskPlacement | null = null;

  constructor(
    scope: Scope<ExchangeEvents>,
    coordination: Coordination,
    { storage, copies, partitions, acceptLoss }: Settings,
  ) {
    this.#scope = scope;
    this.#coordination = coordination;
    const exchange = this.#exchange = new Exchange(scope);
    this.#table = new SharedTable({ scope, exchange, coordination });
    this.#hosts = new HostMonitor(scope, exchange);
    const opening = DiskPlacement.open({
      scope,
      exchange,
      storage,
      table: this.#table,
      hosts: this.#hosts,
      owned: new Map(),
      times: { ...TIMES, partitions },
      replicaCount: copies,
      firstCount: copies,
      isAlone: false,
      acceptsLoss: acceptLoss,
      onPromise: () => {},
      onLostTable: () => {},
    });
    this.#table.run([this]);
    this.#table.watch();
    scope.draining.addEventListener("abort", () => {
      if (internalsOf(scope).drainTimeout > 0) this.#drain();
    });
    scope.defer(async () => {
      exchange.close();
      await (await opening.catch(() => null))?.close();
    });
    opening.then((placement) => this.#run(placement)).catch((error) => {
      if (!scope.signal.aborted) scope.fault(error, "cannot store replicas");
    });
  }

  get isRecovering(): boolean {
    const self = this.#placement?.self;
    const isLost = (host: string): boolean =>
      nodeOf(host) === this.#scope.id && host !== (self ?? host);
    const { partitions = [] } = this.#table.current ?? {};
    return hasLostDisk(this.#coordination) ||
      partitions.some(({ copies }) => copies.some(isLost));
  }

  accepts(table: ObjectTable): boolean {
    return this.#placement?.accepts(table) ?? true;
  }

  follow(): void {
    const { current } = this.#table;
    if (!current || !this.accepts(current)) return;
    this.#hosts.follow(current);
    this.#placement?.follow(current);
  }

  async #run(placement: DiskPlacement): Promise<void> {
    const { clock, draining } = this.#scope;
    const table = this.#table;
    const { self } = placement;
    this.#placement = placement;
    if (draining.aborted) return;
    // An empty ping asks whether this host takes partitions.
    this.#exchange.on(PING, (reader) => reader.done ? null : () => {});
    this.follow();
    await usable(this.#coordination);
    await placement.join();
    while (!draining.aborted) {
      const current = table.current ?? await table.read();
      // An earlier run of this server had the class. Nobody claims from a host that answers.
      if (current && withoutOwner(current, self)) {
        await table.change((newest) => newest && withoutOwner(newest, self));
      }
      await (current ? placement.maintain(current, false) : placement.join());
      await pause(clock, TICK, draining);
    }
  }

  /** Stays while other servers need this disk, as other hosts do. */
  #drain(): void {
    const scope = this.#scope;
    const { clock, signal } = scope;
    const placement = this.#placement;
    if (!placement) return;
    const begun = clock.now();
    this.#exchange.tellAll(LEAVING, (to) => to.u8(Use.ended));
    scope.hold(placement.evacuate(() => false));
    scope.defer(async () => {
      while (placement.isNeeded(clock.now() - begun) && !signal.aborted) {
        await pause(clock, TICK, signal);
      }
    }, { isFirst: true });
  }
}
