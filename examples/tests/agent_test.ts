import { assert, assertEquals, assertRejects } from "@std/assert";
import { createNode, type Node, type NodeOptions } from "@devts/devts";
import { client } from "@devts/devts/client";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import { silent } from "./_support.ts";
import { agentApi, type Model, type Turn } from "../apps/agent.ts";

type Api = ReturnType<typeof agentApi>;

/** Waits until a condition holds. The time limit of the test ends that. */
async function eventually(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 5));
}

function nodeOf(options: Partial<NodeOptions> = {}): Node {
  return createNode({
    cluster: "agent",
    transport: memory(),
    storage: memoryStorage(),
    logLevel: "none",
    ...options,
  });
}

/** What a page shows of a conversation. */
class Page implements Disposable {
  readonly turns: Turn[] = [];
  answer = "";
  readonly ask: (text: string) => Promise<void>;
  readonly cancel: () => Promise<void>;
  readonly #stop: () => void;
  readonly #closing = new AbortController();

  constructor(api: () => Api) {
    const { conversations } = client<Api>("http://app.test", {
      fetch: (url, init) => api()(new Request(url, init)),
    });
    const conversation = conversations("guest");
    ({ ask: this.ask, cancel: this.cancel } = conversation);
    this.#stop = conversation.watch({
      start: (answer) => this.answer = answer,
      event: (token) => this.answer = token === null ? "" : this.answer + token,
    });
    const { signal } = this.#closing;
    Array.fromAsync(
      conversations.read("guest", { signal }),
      ({ data }) => this.turns.push(data),
    )
      .catch((error) => assert(signal.aborted, `${error}`));
  }

  [Symbol.dispose](): void {
    this.#stop();
    this.#closing.abort();
  }

  /** Resolves to the text of a turn, once the page shows it. */
  async text(at: number): Promise<string | undefined> {
    await eventually(() => this.turns.length > at);
    return this.turns[at]?.text;
  }
}

/** Sends two tokens, and then waits for its signal, unless it continues an answer. */
const slow: Model = async function* (_turns, answer, signal) {
  if (answer !== "") return yield* ["three ", "four"];
  yield* ["one ", "two "];
  if (!signal.aborted) {
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
  }
};

Deno.test("an answer streams to a page, and can be cancelled", async () => {
  await using node = nodeOf();
  const contexts: number[] = [];
  const api = agentApi(node, (turns, ...rest) => {
    contexts.push(turns.length);
    return slow(turns, ...rest);
  });
  using page = new Page(() => api);
  for (const at of [1, 3]) {
    await page.ask("Count");
    await eventually(() =>
      page.turns.length === at && page.answer === "one two "
    );
    await assertRejects(() => page.ask("Hello?"), Error, "Wait for the answer");
    await page.cancel();
    assertEquals(await page.text(at), "one two  (cancelled)");
    await eventually(() => page.answer === "");
  }
  assertEquals(contexts, [1, 3]);
});

Deno.test("a deploy does not wait for the model, and the next server finishes the answer", async () => {
  await using stack = new AsyncDisposableStack();
  const [transport, voters] = [memory(), ["a", "b", "c"]];
  const warnings: string[] = [];
  const logger = { ...silent, warn: (line: string) => warnings.push(line) };
  let owner = "";
  const servers = voters.map((id) => {
    const node = stack.use(nodeOf({ id, voters, transport, logger }));
    const model: Model = (...args) => {
      owner ||= id;
      return slow(...args);
    };
    return { node, api: agentApi(node, model) };
  });
  const join = voters.map((id) => `memory://${id}`);
  await Promise.all(
    servers.map(({ node }) =>
      node.start({ listen: `memory://${node.id}`, join })
    ),
  );
  using page = new Page(() => {
    const other = servers.find(({ node }) => node.id !== owner);
    assert(other);
    return other.api;
  });
  await page.ask("Count");
  await eventually(() => page.answer === "one two ");
  await servers.find(({ node }) => node.id === owner)?.node.drain({
    timeout: 3_600_000,
  });
  assertEquals(await page.text(1), "one two three four");
  assertEquals(
    warnings.filter((line) => line.includes("onAlarm")),
    [],
  );
});

Deno.test("an answer ends after three errors of the model", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const api = agentApi(node, async function* () {
    yield "a ";
    throw new Error("overloaded");
  });
  using page = new Page(() => api);
  await page.ask("Count");
  await clock.advance(60_000);
  assertEquals(await page.text(1), "a a a  (failed)");
});
