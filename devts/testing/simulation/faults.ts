/** Injects the faults of a plan into a cluster. */
import type { Clients } from "./clients.ts";
import type { Cluster } from "./cluster.ts";
import { on } from "./event_loop.ts";
import { WORK } from "./journal.ts";
import type { Planned } from "./plan.ts";
import type { Server } from "./server.ts";

/** The actor of the lines about all servers. */
export const ALL = "all servers";

/** Begins a fault at once, and resolves when it has ended. */
export async function inflict(
  { kind, moment, time, variant }: Planned,
  server: Server,
  cluster: Cluster,
  clients: Clients,
): Promise<unknown> {
  const { id, machine } = server;
  const { outside, network, journal, options } = cluster;
  const long = `for ${(time / 1_000).toFixed(1)} s`;
  const how = variant < 0.5 ? "links" : "silence";
  const record = (who: string, what: string, lasts = 0): void =>
    journal.note(who, {
      kind: "fault",
      text: `${what}, just as ${moment}`,
      lasts,
    });
  const restartAll = (time: number): Promise<unknown> =>
    Promise.all(
      Array.from(cluster.servers.values(), (one) => cluster.restart(one, time)),
    );
  const deploy = (setup = cluster.setup): Promise<void> =>
    WORK.run(undefined, () => cluster.deploy(id, setup));

  switch (kind) {
    case "crash":
      record(
        id,
        `${variant < 0.5 ? "crashes" : "loses its power"} ${long}`,
        time,
      );
      return cluster.restart(server, time, how);
    case "blackout":
      record(ALL, `lose their power ${long}`, time);
      return restartAll(time);
    case "pause":
      record(id, `is suspended ${long}`, time);
      machine.stall(time);
      return on(outside, time);
    case "partition": {
      record(id, `is cut off ${long}`, time);
      const others = cluster.ids.filter((other) => other !== id);
      network.partition([id], others, how);
      if (variant > 0.25) cluster.cutOff.push(id);
      await on(outside, time);
      if (variant > 0.25) cluster.cutOff.splice(cluster.cutOff.indexOf(id), 1);
      return others.forEach((other) => network.heal(id, other));
    }
    case "clock": {
      const offset = Math.round(60 * variant - 30) || 1;
      record(id, `gets a clock that is off by ${offset} s`);
      return machine.setClock({ offset: 1_000 * offset });
    }
    case "deploy":
      record(id, "begins a rolling deploy");
      return deploy(options.next);
    case "rollback":
      record(id, "begins a rolling deploy, which is then rolled back");
      await deploy(options.next);
      await on(outside, time);
      return deploy(options.setup);
    case "restore": {
      record(ALL, "have their disks copied");
      const copies = Array.from(
        cluster.disks,
        ([id, disk]) => [id, disk.copy()] as const,
      );
      await on(outside, time / 10);
      const text = "are restored from that copy";
      journal.note(ALL, { kind: "fault", text, lasts: 1_000 });
      cluster.disks = new Map(copies);
      return restartAll(1_000);
    }
    // The call itself hangs or fails.
    case "slow":
      record(id, `has a call that hangs ${long}`);
      return on(outside, time);
    case "error":
      return record(id, "has a call that fails");
    default:
      record("an operator", `does "${kind}"`);
      await on(outside, 0);
      return WORK.run(undefined, () => options.actions?.[kind]?.(clients));
  }
}
