/** Costs of the gateway in the server `gateway_node.ts`: the CPU time of a call, and the memory of watches. */
import { Child } from "../child.ts";
import { cpuOf, residentOf } from "../processes.ts";
import { scaled, type Scenario, type ScenarioOptions } from "./scenario.ts";

const PROGRAM = new URL("./gateway_node.ts", import.meta.url);
const FLAGS = ["-A", "--v8-flags=--expose-gc"];
const ROOMS = 100;
const CALLERS = 16;
/** The two routes take turns, so that both meet the same load of the machine. The first round warms up. */
const ROUNDS = 8;
const CALLS = 4_000;

/** Costs of the gateway. */
export const gateway: readonly Scenario[] = ["Deno.serve", "node:http"]
  .flatMap((server): Scenario[] => [
    ...[false, true].map((hasKey): Scenario => ({
      name: `gateway in ${server}: a call${
        hasKey ? " with an Idempotency-Key" : ""
      }`,
      measure: (options) => measureCalls(server, hasKey, options),
    })),
    {
      name: `gateway in ${server}: 10,000 watches, each with its connection`,
      measure: (options) => measureWatches(server, options),
    },
  ]);

/** A connection that speaks just enough HTTP, so that the measuring process takes little CPU time. */
class Visitor implements Disposable {
  readonly #buffer = new Uint8Array(1_024);

  constructor(readonly socket: Deno.Conn) {}

  async send(line: string, user: number, more = "", body = ""): Promise<void> {
    const head =
      `${line} HTTP/1.1\r\nhost: bench\r\nauthorization: user${user}\r\n`;
    const text = `${head}${more}content-length: ${body.length}\r\n\r\n${body}`;
    await this.socket.write(new TextEncoder().encode(text));
  }

  async readUntil(wanted: string): Promise<void> {
    for (let text = ""; !text.includes(wanted);) {
      const length = await this.socket.read(this.#buffer);
      text += new TextDecoder().decode(this.#buffer.subarray(0, length ?? 0));
      if (length === null || text.includes('"error"')) throw new Error(text);
    }
  }

  async say(prefix: string, room: number, more = ""): Promise<void> {
    await this.send(
      `POST ${prefix}/rooms/${room}/say`,
      room,
      more,
      '["hello"]',
    );
    await this.readUntil('"result"');
  }

  [Symbol.dispose](): void {
    this.socket.close();
  }
}

async function measureCalls(
  server: string,
  hasKey: boolean,
  options: ScenarioOptions,
): Promise<string> {
  await using stack = new AsyncDisposableStack();
  const child = stack.use(new Child(PROGRAM, { flags: FLAGS }));
  const port = (await child.ask("listen", { server })).number("port");
  const visitors: Visitor[] = [];
  while (visitors.length < CALLERS) {
    visitors.push(stack.use(new Visitor(await Deno.connect({ port }))));
  }
  const each = scaled(CALLS / CALLERS, options);
  let calls = 0;
  const cpuOfRound = async (prefix: string): Promise<number> => {
    const before = cpuOf(child.pid);
    await Promise.all(visitors.map(async (visitor) => {
      for (let i = 0; i < each; i++) {
        const key = hasKey ? `idempotency-key: ${crypto.randomUUID()}\r\n` : "";
        await visitor.say(prefix, calls++ % ROOMS, key);
      }
    }));
    return cpuOf(child.pid) - before;
  };
  let byHand = 0;
  let byGateway = 0;
  for (let round = 0; round <= ROUNDS; round++) {
    options.progress(`round ${round} of ${ROUNDS}`);
    if (round === 1) byHand = byGateway = 0;
    byHand += await cpuOfRound("/hand");
    byGateway += await cpuOfRound("/objects");
  }
  const micros = (time: number): string =>
    (1_000 * time / (ROUNDS * each * CALLERS)).toFixed(0);
  return `${micros(byGateway)} µs of CPU time, by hand ${micros(byHand)} µs: ${
    (byGateway / byHand).toFixed(2)
  } times`;
}

async function measureWatches(
  server: string,
  options: ScenarioOptions,
): Promise<string> {
  await using stack = new AsyncDisposableStack();
  const child = stack.use(new Child(PROGRAM, { flags: FLAGS }));
  const port = (await child.ask("listen", { server })).number("port");
  const connect = async (): Promise<Visitor> =>
    stack.use(new Visitor(await Deno.connect({ port })));
  const sayInAll = async (): Promise<void> => {
    using speaker = new Visitor(await Deno.connect({ port }));
    for (let room = 0; room < ROOMS; room++) {
      await speaker.say("/objects", room);
    }
  };
  await sayInAll();
  await child.ask("collect");
  const before = residentOf(child.pid);
  const count = scaled(10_000, options);
  const watchers: Visitor[] = [];
  for (let user = 0; user < count; user++) {
    if (user % 2_000 === 0) options.progress(`${user} watches`);
    const watcher = await connect();
    await watcher.send(`GET /objects/rooms/${user % ROOMS}/events`, user);
    await watcher.readUntil("event: start");
    watchers.push(watcher);
  }
  const open = (await child.ask("collect")).number("watches");
  const memory = residentOf(child.pid) - before;
  const used = cpuOf(child.pid);
  await sayInAll();
  for (const watcher of watchers) await watcher.readUntil("hello");
  return `${open} watches take ${memory.toFixed(0)} MiB (${
    (1_024 * memory / count).toFixed(1)
  } KiB each); an event to each takes ${
    cpuOf(child.pid) - used
  } ms of CPU time`;
}
