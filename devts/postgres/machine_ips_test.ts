import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { Log } from "../../node/tests/_support.ts";
import { MachineIps } from "./machine_ips.ts";

/** A machine whose interfaces the test sets. Without any, a read fails. */
class Machine {
  readonly clock = new VirtualClock();
  readonly logger = new Log();
  reads = 0;
  #interfaces: Record<string, string[]> | null = {};
  readonly ips = new MachineIps(this, () => {
    this.reads++;
    if (!this.#interfaces) throw new Error("no permission");
    return Object.fromEntries(
      Object.entries(this.#interfaces).map((
        [name, list],
      ) => [name, list.map((address) => ({ address, internal: false }))]),
    );
  });

  /** Returns the addresses 5 s after a change. */
  after(interfaces: Record<string, string[]> | null): readonly string[] {
    this.#interfaces = interfaces;
    this.clock.tick(5_000);
    return this.ips.get();
  }
}

const BRIDGED = ["172.17.0.1", "172.18.0.1", "172.19.0.1", "172.20.0.1"];
const BRIDGES = Object.fromEntries(BRIDGED.map((ip, at) => [`br${at}`, [ip]]));

Deno.test("later bridges do not displace addresses that still exist", () => {
  const machine = new Machine();
  const eth0 = ["fd00::1", "fe80::1", "10.0.0.1"];
  assertEquals(machine.after({ eth0 }), ["10.0.0.1", "fd00::1"]);
  assertEquals(machine.after({ ...BRIDGES, eth0 }), [
    "10.0.0.1",
    "fd00::1",
    ...BRIDGED,
  ]);
});

Deno.test("the next address of an interface takes the place of its lost one", () => {
  const machine = new Machine();
  machine.after({ eth0: ["10.0.0.1"], ...BRIDGES });
  assertEquals(machine.after(BRIDGES), BRIDGED);
  assertEquals(machine.after({ ...BRIDGES, eth0: ["10.0.0.2"] }), [
    "10.0.0.2",
    ...BRIDGED,
  ]);
  assertEquals(machine.after({}), ["127.0.0.1"]);
});

Deno.test("the interfaces are read every 5 s, and a failed read keeps the addresses", () => {
  const machine = new Machine();
  for (let second = 0; second < 20; second++) {
    machine.ips.get();
    machine.clock.tick(1_000);
  }
  assertEquals(machine.reads, 4);
  machine.after({ eth0: ["10.0.0.1"] });
  assertEquals(
    [machine.after(null), machine.after(null)],
    [["10.0.0.1"], ["10.0.0.1"]],
  );
  assertEquals(machine.logger.of("warn").length, 1);
});
