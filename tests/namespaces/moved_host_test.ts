/** A host gets another IP address while its servers run, as a laptop does in another network. */
import { assertEquals } from "@std/assert";
import { POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { TEST_CONFIG } from "../../tools/members.ts";
import { Networks } from "../harness/networks.ts";

const PROGRAM = new URL("../harness/_moved_host.ts", import.meta.url);
const unavailable = await Networks.unavailable();

Deno.test({
  name: `servers on PostgreSQL follow a change of their host's address${
    unavailable === null ? "" : ` (skipped: ${unavailable})`
  }`,
  ignore: unavailable !== null || POSTGRES_BIN === undefined,
  async fn() {
    await using networks = await Networks.make([
      { name: "laptop", networks: ["lan"] },
    ]);
    const [command = "", ...prefix] = networks.on("laptop");
    const { code, stderr } = await new Deno.Command(command, {
      args: [
        ...[...prefix, Deno.execPath(), "run", "-A", "--no-check"],
        ...["--config", TEST_CONFIG, PROGRAM.pathname],
        ...["lan", networks.address("laptop", "lan"), "10.77.9.1"],
      ],
    }).output();
    assertEquals(code, 0, new TextDecoder().decode(stderr));
  },
});
