/** The files in `examples/deploy/`: their real tools read them, and the containers that they describe sell seats. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { fileURLToPath } from "node:url";
import { ROOT } from "../../tools/members.ts";
import { execute } from "./_daemons.ts";
import { composePlan } from "./deploy/_compose.ts";
import { Image } from "./deploy/_image.ts";
import { Kubernetes } from "./deploy/_kubernetes.ts";
import type { Plan } from "./deploy/_plan.ts";
import { rollOut } from "./deploy/_rollout.ts";

const STORAGES = ["postgres", "sqlite"] as const;
const FOLDER = new URL("examples/deploy/", ROOT);
const SERVER = await Deno.readTextFile(new URL("server.ts", FOLDER));

for (const storage of STORAGES) {
  Deno.test(`systemd has no objection to the unit for ${storage}`, async () => {
    const unit = fileURLToPath(new URL(`${storage}/shop.service`, FOLDER));
    // An unknown setting is only a warning.
    const script = 'systemd-analyze verify --recursive-errors=no "$0" 2>&1';
    assertEquals(await execute(["sh", "-c", script, unit]), "");
  });
}

Deno.test("the shop of the tutorial runs with its Compose file", async () => {
  const page = await Deno.readTextFile(new URL("docs/tutorial.md", ROOT));
  const [, program] = /^```ts ignore check\n(.*?)^```/ms.exec(page) ?? [];
  assert(program, "The tutorial has no program");
  await using image = await Image.build("node", program);
  await rollOut(image, await composePlan("postgres"));
});

for (const runtime of ["node", "deno", "bun"] as const) {
  Deno.test(`the image of ${runtime} runs with the Compose files`, async (test) => {
    await using image = await Image.build(runtime, SERVER);
    for (const storage of STORAGES) {
      await test.step(storage, async () => {
        await rollOut(image, await composePlan(storage));
      });
    }
  });
}

Deno.test("Kubernetes admits the manifests, evicts one pod at a time, and their pods run", async (test) => {
  const plans = new Map<string, Plan>();
  {
    await using cluster = await Kubernetes.start();
    for (const storage of STORAGES) {
      plans.set(storage, await cluster.apply(storage));
      const [first = "", second = ""] = await cluster.markReady();
      await cluster.evict(storage, first);
      await assertRejects(
        () => cluster.evict(storage, second),
        Error,
        "would violate the pod's disruption budget",
      );
    }
  }
  await using image = await Image.build("node", SERVER);
  for (const [storage, plan] of plans) {
    await test.step(storage, () => rollOut(image, plan));
  }
});
