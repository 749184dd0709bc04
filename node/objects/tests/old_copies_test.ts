/** Servers that start with an old copy of their storage. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { copyCheckOf } from "../../coordination/copy_check.ts";
import { coordination } from "../../coordination/mod.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import type { Storage } from "../../storage/mod.ts";
import { pass, passFor } from "../../tests/_support.ts";
import { World } from "../../tests/_world.ts";
import * as product from "../mod.ts";
import { Deploy, VOTERS } from "./_deploy.ts";

const REFUSAL = "an old copy of its file";

/** A disk that can be copied while it is in use. */
class Disk implements Storage {
  /** Delays the opening of the table with the revision. */
  delay: Promise<void> | null = null;
  /** The names of the tables whose commits fail. */
  readonly failing = new Set<string>();

  constructor(readonly tables = new Map<string, Map<string, Uint8Array>>()) {}

  open: Storage["open"] = async ({ name }) => {
    if (name === "devts.revision") await this.delay;
    const rows = this.tables.get(name) ?? new Map<string, Uint8Array>();
    this.tables.set(name, rows);
    return ({
      async *read() {
        yield await Promise.resolve(
          [...rows].map(([key, value]) => ({ key, value })),
        );
      },
      commit: (changes) => {
        if (this.failing.has(name)) return Promise.reject(new Error("full"));
        for (const { key, value } of changes) {
          if (value === null) rows.delete(key);
          else rows.set(key, value.slice());
        }
        return Promise.resolve();
      },
      close: () => Promise.resolve(),
    });
  };
}

function diskOf(deploy: Deploy, id: string): Disk {
  const disk = deploy.disks.get(id);
  assert(disk instanceof Disk);
  return disk;
}

function copyOf(deploy: Deploy, id: string): Disk {
  return new Disk(structuredClone(diskOf(deploy, id).tables));
}

async function started(code = product): Promise<Deploy> {
  const deploy = new Deploy(VOTERS, {}, code);
  for (const id of VOTERS) deploy.disks.set(id, new Disk());
  await deploy.start(VOTERS, true);
  await deploy.write("n0");
  await pass(deploy.clock, 15_000);
  return deploy;
}

for (const end of ["stop", "crash"] as const) {
  Deno.test(`after a ${end}, a server with an old copy is refused until it gets an empty storage`, async () => {
    await using deploy = await started();
    const copy = copyOf(deploy, "n2");
    await deploy.write("n0");
    await deploy[end]("n2");
    deploy.disks.set("n2", copy);
    await assertRejects(() => deploy.start(["n2"], true), Error, REFUSAL);
    // The application may go on after the error.
    await deploy.write("n1");

    for (const id of VOTERS) await deploy.crash(id);
    await deploy.start(["n0", "n1"], true);
    await assertRejects(() => deploy.start(["n2"], true), Error, REFUSAL);
    await deploy.crash("n2");
    deploy.disks.delete("n2");
    await deploy.start(["n2"], true);
    await deploy.write("n2");
  });
}

/** Returns the number of writes that one server commits together with an old copy, whose check takes long. */
async function commitsWithCopy(code = product): Promise<number> {
  await using deploy = await started(code);
  const { clock } = deploy;
  const copy = copyOf(deploy, "n2");
  await deploy.write("n0");
  for (const id of ["n0", "n2"]) await deploy.crash(id);
  copy.delay = new Promise((resolve) => clock.after(5_000, resolve));
  deploy.disks.set("n2", copy);
  const calls = Promise.allSettled(
    Array.from(
      { length: 20 },
      (_, n) => deploy.counts("n1").get(`key ${n}`).add(),
    ),
  );
  await assertRejects(() => deploy.start(["n2"], true), Error, REFUSAL);
  const results = await passFor(clock, calls);
  return results.filter(({ status }) => status === "fulfilled").length;
}

Deno.test("an old copy is part of no majority before it is refused", async () => {
  assertEquals(await commitsWithCopy(), 0);
});

Deno.test(mutantTest(
  "that test finds a replica that answers before the check",
  {
    folder: "node/objects/",
    file: "exchange.ts",
    code: "check?.admits(from) ?? true",
    fault: "true",
  },
  ["./mod.ts"],
  async (mutant) => {
    assert(await commitsWithCopy({ ...product, ...mutant }) > 0);
  },
));

Deno.test("a copy that lacks only votes is refused", async () => {
  await using deploy = await started();
  const one = deploy.server("n0").node.use("one", coordination());
  await passFor(deploy.clock, one.set("a", 1));
  await pass(deploy.clock, 2_000);
  const copy = copyOf(deploy, "n2");
  await passFor(deploy.clock, one.set("a", 2));
  await pass(deploy.clock, 1);
  await deploy.crash("n2");
  deploy.disks.set("n2", copy);
  await assertRejects(() => deploy.start(["n2"], true), Error, REFUSAL);
});

Deno.test("a server is admitted after crashes, also if it could not store its revision", async () => {
  await using deploy = await started();
  for (const id of [...VOTERS, ...VOTERS]) {
    if (id === "n1") diskOf(deploy, id).failing.add("devts.revision");
    await deploy.write(id);
    await pass(deploy.clock, 200 * deploy.random());
    deploy.disks.set(id, copyOf(deploy, id));
    await deploy.crash(id);
    await deploy.start([id], true);
    assertEquals(deploy.server(id).log.of("error"), []);
  }
});

Deno.test("copies of different ages restore all servers, also one that was refused", async () => {
  await using deploy = await started();
  const copies = new Map<string, Disk>();
  for (const id of VOTERS) {
    await deploy.write(id);
    await pass(deploy.clock, 1_000);
    copies.set(id, copyOf(deploy, id));
  }
  await deploy.stop("n0");
  for (const [id, copy] of copies) deploy.disks.set(id, copy);
  await assertRejects(() => deploy.start(["n0"], true), Error, REFUSAL);
  for (const id of VOTERS) await deploy.crash(id);
  await deploy.start(VOTERS, true, { acceptLoss: true });
  await deploy.write("n0");
  for (const id of VOTERS) await deploy.replace(id, true);
  await deploy.write("n0");
});

Deno.test("a server that announces its events late is still asked", async () => {
  await using world = new World();
  const { clock } = world;
  const join = ["memory://n0"];
  const { node: witness } = world.add("n0");
  const { node, log } = world.add("n1", {
    storage: new Disk(),
    voters: VOTERS,
  });
  await passFor(
    clock,
    Promise.all([witness, node].map((one) => one.start({ join }))),
  );
  const check = node.use("check", (scope) => {
    internalsOf(scope).node.isUnannounced = (id) =>
      !internalsOf(scope).handles(id, "late");
    return copyCheckOf(scope);
  });
  assert(await passFor(clock, Promise.resolve(check?.admits("n0"))));
  witness.use("check", (scope) => scope.on("late", () => {}));
  witness.use("devts.revision", (scope) => scope.on("report", () => false));
  await pass(clock, 5_000);
  assert(log.of("error").join().includes(REFUSAL));
});
