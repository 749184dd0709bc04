/** Voters and leaders in processes that are killed, stopped and disconnected. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { Networks } from "../harness/networks.ts";
import { NodeProcess } from "../harness/process.ts";
import { rounds } from "../harness/seeds.ts";

const VOTERS = ["n0", "n1", "n2"];
/** Time after which another node takes over, in ms. */
const TTL = 3_000;
/** Minimum time for which a leader is stopped or disconnected, in ms. Long runs take 15 s. */
const PAUSE = rounds(0) > 0 ? 15_000 : 0;

const pause = (ms: number) =>
  new Promise<void>((resolve) => setTimeout(resolve, ms));

/** A line that a leader has written. */
interface Written {
  readonly token: number;
  readonly id: string;
  readonly time: number;
}

interface VotersOptions {
  readonly networks?: Networks;
  /** The first voters. @default {VOTERS} */
  readonly first?: readonly string[];
}

/** Three voters with files of their own. Disposing kills them and removes the files. */
class Voters implements AsyncDisposable {
  readonly nodes = new Map<string, NodeProcess>();
  readonly #addresses = new Map<string, string>();
  readonly #folder: string;
  readonly #networks: Networks | undefined;

  private constructor(folder: string, { networks }: VotersOptions) {
    this.#folder = folder;
    this.#networks = networks;
  }

  /** Starts them in this network, or each on its host. */
  static async start(options: VotersOptions = {}): Promise<Voters> {
    const voters = new Voters(await Deno.makeTempDir(), options);
    const { first = VOTERS } = options;
    await voters.restart(first, first);
    return voters;
  }

  /** Starts nodes again with a list of voters, and waits until they have their votes. */
  async restart(
    ids: readonly string[],
    all: readonly string[] = VOTERS,
  ): Promise<void> {
    for (const id of ids) this.#addresses.delete(id);
    for (const id of ids) {
      await this.nodes.get(id)?.[Symbol.asyncDispose]();
      const storage = `${this.#folder}/${id}.db`;
      const node = new NodeProcess(
        { id, storage, insecure: this.#networks !== undefined },
        { through: this.#networks?.on(id) ?? [] },
      );
      this.nodes.set(id, node);
      const host = this.#networks?.address(id, "lan") ?? "127.0.0.1";
      const address = await node.listen(`tcp://${host}:0`);
      if (this.#addresses.size > 0) {
        await node.order("join", ...this.#addresses.values());
      }
      this.#addresses.set(id, address);
    }
    await Promise.all(
      ids.map((id) => this.node(id).order("coordinate", TTL, ...all)),
    );
  }

  node(id: string): NodeProcess {
    const node = this.nodes.get(id);
    assert(node, `there is no node "${id}"`);
    return node;
  }

  /** Deletes the votes of a node that does not run. */
  async loseDisk(id: string): Promise<void> {
    for await (const { name } of Deno.readDir(this.#folder)) {
      if (name.startsWith(id)) await Deno.remove(`${this.#folder}/${name}`);
    }
  }

  /** Lets a node lead when it is its turn. */
  async lead(id: string): Promise<void> {
    await this.node(id).order("lead", "billing", `${this.#folder}/written`);
  }

  /** Returns what all leaders have written, in this order. */
  async written(): Promise<Written[]> {
    const text = await Deno.readTextFile(`${this.#folder}/written`);
    return text.split("\n").slice(0, -1).map((line) => {
      const [token, id = "", time] = line.split(" ");
      return { token: Number(token), id, time: Number(time) };
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const nodes = [...this.nodes.values()];
    await Promise.all(nodes.map((node) => node[Symbol.asyncDispose]()));
    await Deno.remove(this.#folder, { recursive: true });
  }
}

Deno.test("no acknowledged change is lost or made twice while voters are killed and lose disks", async () => {
  await using voters = await Voters.start();
  const sums: number[] = [];
  let unsure = 0;
  let isOver = false;
  const killed = new Set<NodeProcess>();
  const count = async (node: NodeProcess): Promise<void> => {
    while (!isOver && !killed.has(node)) {
      try {
        sums.push(Number(await node.order("addOne", "count")));
      } catch {
        // The change may have been made.
        unsure++;
      }
    }
  };
  const counting = [...voters.nodes.values()].map(count);
  for (let round = 0; round < rounds(2); round++) {
    const id = VOTERS[round % VOTERS.length] ?? "";
    const ids = round % 4 === 2 ? VOTERS : [id];
    for (const one of ids) killed.add(voters.node(one));
    await Promise.all(ids.map((one) => voters.node(one).kill()));
    if (round % 4 === 1) await voters.loseDisk(id);
    const before = sums.length;
    // The others go on without it.
    while (ids.length === 1 && sums.length < before + 20) await pause(20);
    await voters.restart(ids);
    for (const one of ids) counting.push(count(voters.node(one)));
  }
  isOver = true;
  await Promise.all(counting);
  assertEquals(new Set(sums).size, sums.length, "a sum was returned twice");
  const total = Number(await voters.node("n0").order("addOne", "count"));
  assert(total > Math.max(...sums), `${total} is not the highest sum`);
  assert(total <= sums.length + unsure + 1, `${total} changes were made`);
});

Deno.test("one server begins alone, gets two others beside it, and is killed", async () => {
  await using voters = await Voters.start({ first: ["n0"] });
  const first = voters.node("n0");
  let sum = Number(await first.order("addOne", "count"));
  assertEquals(await first.order("tryLock", "lock"), true);
  const grown = voters.restart(["n1", "n2"]);
  let isGrown = false;
  grown.finally(() => {
    isGrown = true;
  });
  while (!isGrown) {
    assertEquals(await first.order("addOne", "count"), ++sum);
  }
  await grown;
  assertEquals(await voters.node("n1").order("tryLock", "lock"), false);
  await voters.restart(["n0"]);
  for (const id of VOTERS) {
    assertEquals(await voters.node(id).order("addOne", "count"), ++sum);
    await voters.node(id).kill();
    const other = voters.node(id === "n2" ? "n0" : "n2");
    assertEquals(await other.order("addOne", "count"), ++sum);
    await voters.restart([id]);
  }
});

/** A way in which a leader fails, and its end. */
interface Failure {
  readonly begin: (id: string) => unknown;
  readonly end: (id: string) => unknown;
}

/**
 * Lets leaders fail in turn. Each time another one has to lead, and the old one stops. How long that may take is
 * tested in virtual time, in `node/coordination/tests/failover_test.ts`.
 */
async function replaceLeaders(
  voters: Voters,
  ...kinds: readonly Failure[]
): Promise<void> {
  for (const id of VOTERS) await voters.lead(id);
  const waitFor = async (
    isRight: (last: Written) => boolean,
  ): Promise<Written> => {
    for (;; await pause(20)) {
      const last = (await voters.written()).at(-1);
      if (last && isRight(last)) return last;
    }
  };
  const failures = rounds(kinds.length);
  for (let round = 0; round < failures; round++) {
    const failure = kinds[round % kinds.length];
    const { id, time } = await waitFor(() => true);
    // It leads for some time, so that it has renewed its session.
    await waitFor((last) => last.time > time + TTL * (0.5 + Math.random()));
    const start = Date.now();
    await failure?.begin(id);
    await waitFor((last) => last.id !== id);
    await pause(Math.max(0, start + PAUSE - Date.now()));
    await failure?.end(id);
    const recovered = Date.now();
    await waitFor((last) => last.time > recovered);
  }
  // A pause can come between the check of the signal and the write, which the token then shows.
  let highest = 0;
  let refused = 0;
  for (const { token } of await voters.written()) {
    if (token < highest) refused++;
    highest = Math.max(highest, token);
  }
  assert(refused <= failures, `${refused} lines of former leaders`);
}

Deno.test("another node leads after the leader was stopped or killed", async () => {
  await using voters = await Voters.start();
  await replaceLeaders(voters, {
    begin: (id) => voters.node(id).signal("SIGSTOP"),
    end: (id) => voters.node(id).signal("SIGCONT"),
  }, {
    begin: (id) => voters.node(id).kill(),
    async end(id) {
      await voters.restart([id]);
      await voters.lead(id);
    },
  });
});

Deno.test("three voters agree on jobs and locks", async () => {
  await using voters = await Voters.start();
  const nodes = [...voters.nodes.values()];
  const runJobs = async (): Promise<number> => {
    const ran = await Promise.all(
      nodes.map((node) => node.order("onceMany", "job ", 0, 20)),
    );
    return ran.reduce((sum: number, one) => sum + Number(one), 0);
  };
  assertEquals([await runJobs(), await runJobs()], [20, 0]);
  // There are more names than room, yet no finished work is forgotten, and locks have room.
  const current = voters.node("n2");
  await current.order("fill", 13);
  const long = "x".repeat(900);
  await assertRejects(
    () => current.order("onceMany", long, 0, 40),
    Error,
    "there is no room",
  );
  assertEquals(await runJobs(), 0);
  for (const [i, node] of nodes.entries()) {
    assertEquals(await node.order("tryLock", `lock ${i}`), true);
  }
  assertEquals(await current.order("tryLock", "lock 0"), false);
  await voters.node("n0").kill();
  while (!await current.order("tryLock", "lock 0")) await pause(100);
});

const unavailable = await Networks.unavailable();

Deno.test({
  name: `another node leads after the leader was disconnected${
    unavailable === null ? "" : ` (skipped: ${unavailable})`
  }`,
  ignore: unavailable !== null,
  async fn() {
    const hosts = VOTERS.map((name) => ({ name, networks: ["lan"] }));
    await using networks = await Networks.make(hosts);
    await using voters = await Voters.start({ networks });
    await replaceLeaders(voters, {
      begin: (id) => networks.plug(id, false),
      end: (id) => networks.plug(id, true),
    });
  },
});
