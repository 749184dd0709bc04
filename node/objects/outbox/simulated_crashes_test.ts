/** Calls that crash their servers, and the calls beside them. A supervisor restarts each server. */
import {
  assert,
  assertEquals,
  AssertionError,
  assertLess,
  assertMatch,
  assertRejects,
} from "@std/assert";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { memoryRegisters } from "../../coordination/memory.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { Node } from "../../node.ts";
import { Disk } from "../../sim/disk.ts";
import { simulatedParts } from "../../testing.ts";
import { Log } from "../../tests/_support.ts";
import * as admin from "../admin/client.ts";
import * as keyedObject from "../api/keyed_object.ts";
import type { Objects } from "../api/types.ts";
import * as objects from "../objects.ts";

const PARTS = { ...admin, ...keyedObject, ...objects };
const MINUTE = 60_000;
const HEALTHY = Array.from({ length: 12 }, (_, n) => `fine ${n}`);

type Call = readonly [key: string, text: string];

interface Page extends keyedObject.KeyedObject {
  send(calls: readonly Call[]): void;
  parse(text: string): void;
  texts(): string[];
  erase(): void;
}

interface Server {
  readonly machine: VirtualMachine;
  readonly node: Node;
  readonly sources: Objects<Page>;
  readonly pages: Objects<Page>;
}

/** The first server owns the sources. If there are others, they own the pages. */
class Site {
  readonly log = new Log();
  /** The time of each crash, in ms. */
  readonly crashes: number[] = [];
  isFixed = false;
  /** Is called when `parse` runs. */
  onParse: (server: string) => void = () => {};
  readonly #network = new VirtualNetwork({ seed: 1, latency: 2 });
  readonly clock = this.#network.clock;
  readonly #registers = memoryRegisters();
  readonly #servers = new Map<string, Server>();
  readonly #parts: typeof PARTS;

  constructor(parts: typeof PARTS) {
    this.#parts = parts;
  }

  async start(...ids: string[]): Promise<void> {
    for (const id of ids) {
      const disk = new Disk();
      this.#network.machine(id, {
        start: (machine) => this.#run(machine, disk, ids),
      });
    }
    await this.ask(({ sources, pages }) =>
      Promise.all([sources.ready, pages.ready])
    );
  }

  async ask<T>(work: (server: Server) => Promise<T>, id = "a"): Promise<T> {
    await this.clock.passUntil(() => this.#servers.has(id));
    const server = this.#servers.get(id);
    assert(server);
    return await this.clock.settle(work(server));
  }

  send(...calls: Call[]): Promise<void> {
    return this.ask(({ sources }) => sources.get("source").send(calls));
  }

  texts(key: string): Promise<string[]> {
    return this.ask(({ pages }) => pages.get(key).texts());
  }

  admin<T>(work: (client: admin.AdminClient) => Promise<T>): Promise<T> {
    return this.ask(async ({ node }) =>
      work(await this.#parts.AdminClient.of(node))
    );
  }

  /** Waits until the log says that a call has lost some servers. */
  async pausedAfter(losses: number): Promise<void> {
    const isLogged = (): boolean =>
      this.log.of("warn").some((line) => line.includes(`${losses} in a row`));
    await this.clock.passUntil(
      () => isLogged() || this.crashes.length > losses + 2,
      120 * MINUTE,
    );
    assert(isLogged());
    await this.clock.pass(1_000);
  }

  restart(id: string): void {
    const machine = this.#servers.get(id)?.machine;
    this.#servers.delete(id);
    machine?.crash();
    this.clock.after(1_000, () => machine?.restart());
  }

  async #run(
    machine: VirtualMachine,
    disk: Disk,
    ids: readonly string[],
  ): Promise<void> {
    const { KeyedObject, internalObjects } = this.#parts;
    const { id } = machine;
    const node = new Node({ ...simulatedParts(machine), logger: this.log });
    await node.listen(`virtual://${id}`);
    await node.join(...ids.map((other) => `virtual://${other}`));
    const parse = (text: string): void => {
      if (this.#servers.get(id)?.node !== node) return;
      this.onParse(id);
      if (text !== "huge" || this.isFixed) return;
      this.crashes.push(this.clock.now());
      this.restart(id);
    };
    class Page extends KeyedObject {
      send(calls: readonly Call[]): void {
        for (const [key, text] of calls) {
          this.publish(pages.get(key), "parse", text);
        }
      }
      parse(text: string): void {
        parse(text);
        this.store.append("text/", text);
      }
      texts(): string[] {
        return this.store.list("text/");
      }
      erase(): void {
        this.store.clear();
      }
    }
    const storage = disk.attach(machine);
    const use = (name: string, hosts: readonly string[]): Objects<Page> =>
      node.use(
        name,
        internalObjects(
          Page,
          {
            registers: this.#registers,
            copies: hosts.length,
            ...hosts.includes(id) && { storage },
          },
          { partitions: 2 },
        ),
      );
    const pages = use("pages", ids.length > 1 ? ids.slice(1) : ids);
    this.#servers.set(id, {
      machine,
      node,
      pages,
      sources: use("sources", ["a"]),
    });
  }
}

async function pausesAlone(site: Site, ...ids: string[]): Promise<void> {
  await site.start(...ids);
  await site.send(
    ["bad", "before"],
    ["bad", "huge"],
    ["bad", "after"],
    ...HEALTHY.map((key): Call => [key, key]),
  );
  await site.pausedAfter(4);
  const crashes = site.crashes.length;
  for (const key of HEALTHY) assertEquals(await site.texts(key), [key]);
  assertEquals(await site.texts("bad"), ["before"]);
  const stuck = await site.admin((client) => client.stuck());
  assertEquals(stuck.map(({ method }) => method), ["parse"]);
  assertMatch(stuck[0]?.error ?? "", /parse\(\) of Page "bad" may crash/);
  assertEquals(site.log.of("warn").filter((line) => line.includes("fine")), []);
  await site.clock.pass(MINUTE / 2);
  assertEquals(site.crashes.length, crashes);
  site.isFixed = true;
  await site.clock.pass(2 * MINUTE);
  assertEquals(await site.texts("bad"), ["before", "huge", "after"]);
}

async function assertErasable(site: Site, key: string): Promise<void> {
  await site.ask(({ pages }) => pages.get(key).erase());
  const keys = await site.ask(({ pages }) => Array.fromAsync(pages.keys()));
  assert(!keys.includes(key));
}

/** Lets the owner of a page write a confirmation that its other replicas do not store. Returns that owner. */
async function stallConfirmation(site: Site): Promise<string> {
  let owner = "";
  site.onParse = (id) => owner = id;
  await site.start("a", "b", "c", "d");
  await site.send(["page", "fine"]);
  await site.clock.passUntil(() => owner !== "", MINUTE);
  await site.clock.pass(300);
  for (const id of ["b", "c", "d"].filter((id) => id !== owner)) {
    await site.ask(({ machine }) => Promise.resolve(machine.crash()), id);
  }
  await site.ask(({ node }) => node.close());
  return owner;
}

type Fault = readonly [file: string, code: string, fault: string];

const RULES: Record<
  string,
  [check: (site: Site) => Promise<void>, ...Fault[]]
> = {
  "a published call that crashes the only server pauses alone, and is never dropped":
    [
      (site) => pausesAlone(site, "a"),
      ["object_calls.ts", "await this.#commits.committed() && ", ""],
      ["object_outbox.ts", "this.#noteUnanswered(laneOfRow(row), row)", "{}"],
      ["call_losses.ts", "end < 0 ? rest : rest.slice(0, end)", "rest"],
    ],
  "so does one whose sender survives": [
    (site) => pausesAlone(site, "a", "b", "c", "d"),
    ["sender.ts", "this.#epoch >= 0", "false"],
  ],
  "a retry by hand ends one pause, and a discard frees the later calls": [
    async (site) => {
      await site.start("a", "b");
      await site.send(["bad", "huge"], ["bad", "after"]);
      await site.pausedAfter(4);
      const crashes = site.crashes.length;
      const [id = ""] = await site.admin((client) =>
        client.unstick({ id: null, isDiscarded: false })
      );
      await site.clock.pass(MINUTE / 2);
      assertEquals(site.crashes.length, crashes + 1);
      await site.admin((client) => client.unstick({ id, isDiscarded: true }));
      await site.clock.pass(1_000);
      assertEquals(await site.texts("bad"), ["after"]);
    },
    ["call_losses.ts", "resumed?.[id] === losses", "resumed"],
  ],
  "a healthy call that meets two crashes waits at most 2 s more, and nobody is told":
    [
      async (site) => {
        await site.start("a", "b");
        const times: number[] = [];
        site.onParse = () =>
          times.push(site.clock.now()) <= 2 && site.restart("b");
        await site.send(["page", "fine"]);
        await site.clock.pass(MINUTE);
        const [first = 0, second = 0, third = Infinity] = times;
        assertLess(third - second, second - first + 2_500);
        assertEquals(await site.texts("page"), ["fine"]);
        assertEquals(
          site.log.of("warn").filter((line) => line.includes("parse")),
          [],
        );
        await assertErasable(site, "page");
      },
      ["object_outbox.ts", "!failed?.pause ||", "true ||"],
    ],
  "deploys do not count": [
    async (site) => {
      await site.start("a", "b", "c", "d");
      const texts = Array.from({ length: 400 }, (_, n) => `${n}`);
      let [runs, owner] = [0, ""];
      // After two crashes, the calls run one by one, so that one is marked at any moment.
      site.onParse = (id) => {
        owner = id;
        if (++runs <= 2) site.restart(id);
      };
      await site.send(...texts.map((text): Call => ["page", text]));
      await site.clock.passUntil(() => runs > 3, MINUTE);
      const [before, id] = [runs, owner];
      await site.ask(({ node }) => node.drain(), id);
      site.restart(id);
      await site.clock.passUntil(
        () => owner !== id || runs > texts.length,
        MINUTE,
      );
      assertLess(runs, before + 100);
      assertEquals(await site.admin((client) => client.stuck()), []);
      await site.clock.pass(MINUTE);
      assertEquals(await site.texts("page"), texts);
    },
    ["call_receiver.ts", "this.#context.isClosing()", "false"],
  ],
  "a short drain succeeds although the target of a confirmation is down": [
    async (site) => {
      await site.start("a", "b");
      await site.send(["page", "fine"]);
      await site.clock.pass(300);
      site.restart("b");
      await site.clock.pass(100);
      assert(await site.ask(({ node }) => node.drain({ timeout: 500 })));
    },
    ["sender_work.ts", "drainTimeout / 10", "drainTimeout * 10"],
  ],
  "a drain does not await the commit of a confirmation": [
    async (site) => {
      const owner = await stallConfirmation(site);
      assert(await site.ask(({ node }) => node.drain(), owner));
    },
    ["commits.ts", "this.#isTidying = true;", ""],
  ],
  "but it awaits a write that follows one": [
    async (site) => {
      const owner = await stallConfirmation(site);
      await site.clock.pass(10);
      await assertRejects(() =>
        site.ask(
          ({ pages }) => pages.get("page", { timeout: 100 }).erase(),
          owner,
        )
      );
      assertEquals(await site.ask(({ node }) => node.drain(), owner), false);
    },
    ["commits.ts", "this.#isTidying = false;", ""],
  ],
  "a plain call is given up once two of its owners have exited": [
    async (site) => {
      await site.start("a", "b");
      await assertRejects(
        () => site.ask(({ pages }) => pages.get("bad").parse("huge")),
        Error,
        'parse() of Page "bad" was given up: two servers exited',
      );
      assertEquals(site.crashes.length, 2);
    },
    ["lost_owners.ts", "MAX_EXITS = 2", "MAX_EXITS = 3"],
  ],
};

for (const end of ["drain", "close"] as const) {
  for (const ids of [["a"], ["a", "b"]]) {
    RULES[
      `${end}() confirms the last calls to ${
        ids.at(-1)
      }, so that an erased key is gone`
    ] = [
      async (site) => {
        await site.start(...ids);
        await site.send(["page", "fine"]);
        await site.clock.pass(300);
        assertEquals(await site.texts("page"), ["fine"]);
        await site.ask<unknown>(({ node }) => node[end]());
        site.restart("a");
        await assertErasable(site, "page");
      },
      ["targets.ts", "shared.flushAtShutdown();", ""],
    ];
  }
}

for (const [name, [check, ...faults]] of Object.entries(RULES)) {
  Deno.test(name, () => check(new Site(PARTS)));
  for (const [file, code, fault] of faults) {
    Deno.test(mutantTest(
      `the test finds a fault in ${file}: ${name}`,
      { file, code, fault, folder: "node/objects/" },
      ["objects.ts", "keyed_object.ts", "admin/client.ts"],
      (mutant) =>
        assertRejects(
          () => check(new Site({ ...PARTS, ...mutant })),
          AssertionError,
        ),
    ));
  }
}
