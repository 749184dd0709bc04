/**
 * Real processes lose, double and reorder no message of a topic while they are killed, paused and cut off, and while
 * their database crashes and fails over. `SEEDS=5` runs each fault five times.
 */
import { assert, assertEquals } from "@std/assert";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { DatabaseAddress } from "../../devts/postgres/_proxy.ts";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { commandOf, Server } from "../harness/postgres_fleet.ts";
import { rounds } from "../harness/seeds.ts";

const PROGRAM =
  new URL("../harness/topics_program.ts", import.meta.url).pathname;

/** A line of the journal. */
interface Note {
  readonly run: string;
  readonly what: string;
  readonly position: number;
  readonly name: string;
  readonly key: string;
}

interface Running {
  readonly id: string;
  readonly run: string;
  readonly server: Server;
  readonly address: string;
}

/** Three servers of `topics_program.ts`. */
class Shop extends AsyncDisposableStack {
  readonly #folder = this.adopt(
    Deno.makeTempDirSync(),
    (folder) => Deno.remove(folder, { recursive: true }),
  );
  readonly #journal = `${this.#folder}/journal`;
  readonly #secret = encodeSecret(createSecret());
  readonly #servers = new Map<string, Running>();
  readonly #url: string | undefined;
  #runs = 0;

  /** Without a database, each server has a replica in a file. */
  constructor(url?: string) {
    super();
    this.#url = url;
    Deno.writeTextFileSync(this.#journal, "");
  }

  async start(id: string): Promise<void> {
    const run = `${id}${++this.#runs}`;
    this.#servers.delete(id);
    const seeds = Array.from(this.#servers.values(), (one) => one.address);
    const server = this.use(
      new Server([
        ...commandOf().with(-1, PROGRAM),
        ...[run, this.#journal, this.#secret],
        ...this.#url ? [this.#url] : [`${this.#folder}/${id}.db`, id, ...seeds],
      ]),
    );
    const address = String(await server.ask("address"));
    this.#servers.set(id, { id, run, server, address });
  }

  async owner(): Promise<Running> {
    for (;; await new Promise((resolve) => setTimeout(resolve, 20))) {
      for (const one of this.#servers.values()) {
        if (await one.server.ask("isOwner")) return one;
      }
    }
  }

  /** Resolves once all servers but one have published further messages, and some were handled. */
  async progress(except?: Running): Promise<void> {
    const before = this.#notes().length;
    const runs = [...this.#servers.values()].filter((one) => one !== except);
    await this.#until(() => {
      const { published = [], handled = [] } = Object.groupBy(
        this.#notes().slice(before),
        ({ what }) => what,
      );
      return handled.length > 100 &&
        runs.every(({ run }) => published.some((one) => one.run === run));
    });
  }

  /** Stops the publishers, waits for the consumer and all readers, and checks the journal. */
  async check(): Promise<void> {
    const all = [...this.#servers.values()];
    await Promise.all(all.map(({ server }) => server.ask("unload")));
    let notes: Note[] = [];
    await this.#until(async () => {
      const [end, lag] = [await all[0]?.server.ask("state")].flat();
      notes = this.#notes();
      const read = notes.filter(({ what }) => what === "read");
      const names = new Set(read.map(({ name }) => name));
      const last = read.filter(({ position }) => position + 1 === end);
      return lag === 0 &&
        all.every(({ run }) => last.some((one) => one.run === run)) &&
        notes.every(({ name }) => names.has(name));
    });
    checkLog(notes);
    checkHandlers(notes);
  }

  async #until(isMet: () => boolean | Promise<boolean>): Promise<void> {
    await eventually(async () => {
      await new Promise((resolve) => setTimeout(resolve, 100));
      return await isMet();
    }).catch((cause) => {
      const logs = Array.from(this.#servers.values(), (one) => one.server.log);
      throw new Error(logs.map((log) => log.slice(-3_000)).join("\n"), {
        cause,
      });
    });
  }

  #notes(): Note[] {
    const lines = Deno.readTextFileSync(this.#journal).split("\n").slice(0, -1);
    return lines.map((line) => {
      const [run = "", what = "", position, name = "", key = ""] = line.split(
        " ",
      );
      return { run, what, position: Number(position), name, key };
    });
  }
}

/** Checks that all saw one log without gaps, with each message once, and in the order of its publisher. */
function checkLog(notes: readonly Note[]): void {
  const log: string[] = [];
  const read = new Map<string, number>();
  for (const { run, what, position, name } of notes) {
    if (what === "sold") continue;
    assertEquals(name, log[position] ??= name, `position ${position}`);
    if (what !== "read") continue;
    assertEquals(position, read.get(run) ?? 0, `the reader of ${run}`);
    read.set(run, position + 1);
  }
  const last = new Map<string, number>();
  for (const name of log) {
    const [publisher = "", number] = name.split("/");
    assertEquals(Number(number), (last.get(publisher) ?? 0) + 1, name);
    last.set(publisher, Number(number));
  }
}

/** Checks that each message was handled, and that none began before the last one of its key was. */
function checkHandlers(notes: readonly Note[]): void {
  const began: number[] = [];
  const handled: (readonly [step: number, key: string])[] = [];
  let end = 0;
  notes.forEach(({ what, position, key }, step) => {
    if (what === "began") began[position] ??= step;
    if (what === "handled") handled[position] ??= [step, key];
    end = Math.max(end, position + 1);
  });
  const last = new Map<string, number>();
  for (let position = 0; position < end; position++) {
    const [step, key = ""] = handled[position] ?? [];
    assert(step !== undefined, `message ${position} was never handled`);
    assert(
      Number(began[position]) > (last.get(key) ?? -1),
      `message ${position} has overtaken another of its key`,
    );
    last.set(key, step);
  }
}

type Faults = Readonly<Record<string, (shop: Shop) => Promise<void>>>;

const FAULTS: Faults = {
  async "the owner is killed"(shop) {
    const owner = await shop.owner();
    await owner.server.kill();
    await shop.progress(owner);
    await shop.start(owner.id);
  },
  async "the owner is paused"(shop) {
    const owner = await shop.owner();
    owner.server.signal("SIGSTOP");
    await shop.progress(owner);
    owner.server.signal("SIGCONT");
  },
};

async function run(
  test: Deno.TestContext,
  shop: Shop,
  faults: Faults,
): Promise<void> {
  for (const id of "abc") await shop.start(id);
  await shop.progress();
  for (let round = 0; round < rounds(1); round++) {
    for (const [name, fault] of Object.entries({ ...FAULTS, ...faults })) {
      await test.step(name, () => fault(shop).then(() => shop.progress()));
    }
  }
  await shop.check();
}

Deno.test("a topic on three replicas keeps each message once, and in order", async (test) => {
  await using shop = new Shop();
  await run(test, shop, {
    async "the owner is cut off"(shop) {
      const owner = await shop.owner();
      await owner.server.ask("cut");
      await shop.progress(owner);
      await owner.server.ask("heal");
    },
  });
});

Deno.test({
  name: "a topic on PostgreSQL keeps each message once, and in order",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using databases = new AsyncDisposableStack();
    let primary = databases.use(await Postgres.start());
    await using address = await DatabaseAddress.of(primary);
    await using shop = new Shop(address.url);
    await run(test, shop, {
      async "the owner is cut off from the other servers"(shop) {
        const { server } = await shop.owner();
        const start = server.log.length;
        await server.ask("cut");
        await eventually(() => /left|lost|reach/.test(server.log.slice(start)));
        await server.ask("heal");
      },
      "the database crashes": () => primary.restart(),
      async "the database fails over to a standby with all commits"() {
        address.moveTo(null);
        const standby = databases.use(await primary.copy("standby"));
        await primary.crash();
        address.moveTo(primary = standby);
      },
    });
  },
});
