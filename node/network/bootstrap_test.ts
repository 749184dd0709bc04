import { assert, assertEquals } from "@std/assert";
import { passFor, peer } from "../tests/_support.ts";
import { Surroundings } from "./_surroundings.ts";
import { Bootstrap } from "./bootstrap.ts";

Deno.test("Bootstrap forgets unreachable nodes that no member reports any more", () => {
  const around = new Surroundings();
  const { candidates } = around;
  const bootstrap = new Bootstrap(around.options);
  around.links.add("bob");
  bootstrap.unreachable("bob");
  let most = 0;
  for (let i = 0; i < 10_000; i++) {
    candidates.set(`none-${i}`, peer(`none-${i}`));
    candidates.delete(`none-${i - 100}`);
    bootstrap.unreachable(`none-${i}`);
    most = Math.max(most, bootstrap.size);
  }
  assert(most <= 1_025, `${most} nodes`);
  for (let i = 0; i < 2_000; i++) {
    candidates.set(`reported-${i}`, peer(`reported-${i}`));
    bootstrap.unreachable(`reported-${i}`);
  }
  assert(bootstrap.size >= 2_001, "it keeps those that members report");
  bootstrap.close();
});

Deno.test("Bootstrap.join() names the listener that answers over IPv6", async () => {
  for (
    const [address, isIpv6] of [
      ["tcp://[fd00::1]:7946", true],
      ["tcp://six:7946", true],
      ["tcp://both:7946", false],
      ["tcp://10.0.0.1:7946", false],
    ] as const
  ) {
    const around = new Surroundings();
    around.names.set("six", ["fd00::1"]);
    around.names.set("both", ["fd00::1", "10.0.0.1"]);
    const bootstrap = new Bootstrap(around.options);
    assertEquals(await passFor(around.clock, bootstrap.join([address])), 0);
    const [warning = ""] = around.log.of("warn");
    assertEquals(warning.includes("listen on [::]"), isIpv6, warning);
    bootstrap.close();
  }
});
