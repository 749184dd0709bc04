/**
 * The application of the page on VMs: servers join by one DNS name.
 * Each server is a network namespace, and one more has a DNS server.
 *
 * `SEEDS=100` starts the cluster 100 times.
 */
import { assertEquals } from "@std/assert";
import { createSecret, encodeSecret } from "@devts/protocol/secret";

import { ROOT } from "../../tools/members.ts";
import { Networks } from "../harness/networks.ts";
import { rounds } from "../harness/seeds.ts";

const unavailable = await Networks.unavailable();
const CONFIG = new URL("deno.json", ROOT).pathname;
const DNS_SERVER =
  new URL("../harness/dns_server.ts", import.meta.url).pathname;
/** Time for a cluster to form on a busy machine, in ms. */
const START_TIMEOUT = 60_000;
/** Requests to all members until the program stops, in place of the handlers of a user. */
const LOAD = `
node.on("price", async () => {
  await new Promise((resolve) => setTimeout(resolve, 20));
  return 3;
});
const answered = new Set<string>();
const timer = setInterval(() => {
  for (const id of node.members.keys()) {
    node.request(id, "price").then(() => {
      if (answered.has(id)) return;
      answered.add(id);
      console.log("nodes that answered:", answered.size);
    }, (error) => {
      if (answered.has(id)) console.log("failed:", error.message);
    });
  }
}, 20);
Deno.addSignalListener("SIGTERM", () => clearInterval(timer));
`;

/** Returns the program of the page, with load. */
async function readProgram(): Promise<string> {
  const page = await Deno.readTextFile(new URL("docs/deploy/vms.md", ROOT));
  const [, program = ""] = /^```ts ignore check\n([^]*?)^```/m.exec(page) ?? [];
  return program.replace("// Mount your definitions here.", LOAD);
}

/** A running program. Disposing kills it. */
class Program implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #ended: Promise<void>;
  #more = Promise.withResolvers<void>();
  #output = "";

  constructor([file = "", ...args]: readonly string[], cwd: string) {
    this.#child = new Deno.Command(file, {
      args,
      cwd,
      env: { NO_COLOR: "1" },
      stdout: "piped",
    }).spawn();
    this.#ended = this.#read();
  }

  /** Resolves once the program has got answers of a number of nodes. */
  reached(nodes: number): Promise<void> {
    return this.printed(`nodes that answered: ${nodes}\n`);
  }

  /** Resolves once the program has printed a text. */
  async printed(text: string): Promise<void> {
    while (!this.#output.includes(text)) await this.#more.promise;
  }

  /** Stops the program, and returns its exit code and the errors of its requests. */
  async stop(): Promise<[code: number, errors: string[]]> {
    this.#child.kill("SIGTERM");
    const { code } = await this.#child.status;
    await this.#ended;
    return [code, this.#output.match(/^failed: .*/gm) ?? []];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // It has ended.
    }
    await this.#child.status;
    await this.#ended;
  }

  /** Everything that it has printed. */
  get output(): string {
    return this.#output;
  }

  async #read(): Promise<void> {
    const output = this.#child.stdout.pipeThrough(new TextDecoderStream());
    for await (const text of output) {
      this.#output += text;
      this.#more.resolve();
      this.#more = Promise.withResolvers();
    }
    this.#more.promise.catch(() => {});
    this.#more.reject(new Error(`The program has ended: ${this.#output}`));
  }
}

Deno.test({
  name: `servers join by one DNS name, and stop without a failed request${
    unavailable === null ? "" : ` (skipped: ${unavailable})`
  }`,
  ignore: unavailable !== null,
  fn: async () => {
    const program = await readProgram();
    const folder = await Deno.makeTempDir();
    const names = `${folder}/names`;
    const secret = encodeSecret(createSecret());
    await Deno.writeTextFile(`${folder}/server.ts`, program);
    await using networks = await Networks.make(
      ["a", "b", "c", "d", "dns"].map((name) => ({
        name,
        networks: ["pods"],
      })),
    );
    await using programs = new AsyncDisposableStack();

    /** Gives the name of the service the addresses of these hosts. */
    async function resolve(...hosts: readonly string[]): Promise<void> {
      const lines = hosts.map((host) => `${networks.address(host, "pods")}\n`);
      await Deno.writeTextFile(names, lines.join(""));
    }
    function start(host: string): Program {
      return programs.use(
        new Program([
          ...networks.on(host),
          ...["sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"'],
          `${folder}/resolv.conf`,
          ...["env", `CLUSTER_SECRET=${secret}`, "JOIN=tcp://node:7946"],
          `NODE_ID=${host}`,
          ...[Deno.execPath(), "run", "--no-check", "--config", CONFIG],
          ...["--allow-net", "--allow-env", "server.ts"],
        ], folder),
      );
    }

    const nameserver = networks.address("dns", "pods");
    await Deno.writeTextFile(
      `${folder}/resolv.conf`,
      `nameserver ${nameserver}\noptions timeout:1\n`,
    );
    await resolve("a", "b", "c");
    const server = [DNS_SERVER, nameserver, names];
    const dns = programs.use(
      new Program([
        ...[...networks.on("dns"), Deno.execPath(), "run", "-A", "--no-check"],
        ...["--config", CONFIG, ...server],
      ], folder),
    );
    await dns.printed("listens\n");

    /** Starts three nodes at the same moment, and waits until all have answers of the others. */
    async function startAll(): Promise<[Program, Program, Program]> {
      const all = [start("a"), start("b"), start("c")] as const;
      const { promise, reject } = Promise.withResolvers<never>();
      const timer = setTimeout(
        () => reject(new Error(all.map(({ output }) => output).join("\n"))),
        START_TIMEOUT,
      );
      await Promise.race([
        promise,
        Promise.all(all.map((it) => it.reached(2))),
      ]);
      clearTimeout(timer);
      return [...all];
    }
    for (let round = 1; round < rounds(1); round++) {
      for (const each of await startAll()) await each[Symbol.asyncDispose]();
    }
    const [a, b, c] = await startAll();
    assertEquals(await c.stop(), [0, []]);
    // The orchestrator replaces it by a container with another address.
    await resolve("a", "b", "d");
    const d = start("d");
    await Promise.all([a.reached(3), b.reached(3), d.reached(2)]);
    for (const each of [a, b, d]) assertEquals(await each.stop(), [0, []]);
    await Deno.remove(folder, { recursive: true });
  },
});
