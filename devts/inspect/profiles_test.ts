import { assertEquals } from "@std/assert";
import { virtualWorld } from "../../node/tests/_world.ts";
import { passFor } from "../../node/tests/_support.ts";
import { Profiles, readProfile } from "./profiles.ts";

Deno.test("the profile of another node is bounded, and has no control characters", () => {
  assertEquals(
    readProfile({
      host: `a\n\u202eb${"c".repeat(999)}`,
      pid: "1",
      role: "<b>",
    }),
    { host: `ab${"c".repeat(60)}`, pid: 0, role: "" },
  );
});

Deno.test("only an address with a port names a node, and former nodes are bounded", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const profiles = node.use("profiles", (scope) => new Profiles(scope));
  const address = await passFor(world.clock, node.listen("memory://a"));
  const advertise = ["relay://b", "tcp://10.0.0.7:7000"];
  const other = world.add("b", { advertise }).node;
  await passFor(world.clock, other.listen("memory://b"));
  await passFor(world.clock, other.join(address));
  await passFor(world.clock, node.ready({ members: 1 }));
  assertEquals(profiles.all().map(({ address }) => address), ["10.0.0.7:7000"]);
  for (const round of ["x", "y"]) {
    profiles.adopt(
      Array.from({ length: 999 }, (_, at) => ({ id: round + at, goneFor: 1 })),
    );
  }
  assertEquals(profiles.all().length, 1_024);
});
