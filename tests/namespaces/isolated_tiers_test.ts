/** The example `tiers.ts` and the command line, each process in a network namespace that reaches only the database. */
import { assertEquals } from "@std/assert";
import { PGBOUNCER_BIN, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { TEST_CONFIG } from "../../tools/members.ts";
import { Networks } from "../harness/networks.ts";

const PROGRAM = new URL("../harness/_isolated_tiers.ts", import.meta.url);
const HOSTS = Array.from({ length: 8 }, (_, i) => `host${i}`);
const unavailable = await Networks.unavailable();

for (const way of ["directly", "through PgBouncer"]) {
  Deno.test({
    name: `isolated tiers work through a deploy and a kill, ${way}${
      unavailable ? ` (skipped: ${unavailable})` : ""
    }`,
    ignore: unavailable !== null || !POSTGRES_BIN || !PGBOUNCER_BIN,
    async fn() {
      // Each host shares a network with the hub alone, which forwards nothing.
      await using networks = await Networks.make([
        { name: "hub", networks: HOSTS },
        ...HOSTS.map((name) => ({ name, networks: [name] })),
      ]);
      const hosts = HOSTS.map((name) => ({
        through: networks.on(name),
        host: networks.address(name, name),
        hub: networks.address("hub", name),
      }));
      const [command = "", ...prefix] = networks.on("hub");
      const { code, stderr } = await new Deno.Command(command, {
        args: [
          ...[...prefix, Deno.execPath(), "run", "-A", "--no-check"],
          ...[
            "--config",
            TEST_CONFIG,
            PROGRAM.pathname,
            way,
            JSON.stringify(hosts),
          ],
        ],
      }).output();
      assertEquals(code, 0, new TextDecoder().decode(stderr));
    },
  });
}
