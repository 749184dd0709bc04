/** Runs the class of `docs/guides/agents.md`, as it is on that page. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import {
  define,
  DefinedLogObject,
  mount,
  type ObjectsDefinition,
} from "@devts/devts/define";
import { memoryStorage, type Storage } from "@devts/devts/storage";
import { memory } from "@devts/devts/transport/memory";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";

const ANSWER = "Because light scatters.";
/** Number of tokens after which the first call of the model stalls. */
const HALFWAY = 8;

interface Conversation extends DefinedLogObject<unknown, unknown, string> {
  ask(prompt: string): void;
  onWatch(): string;
}

type Chats = ObjectsDefinition<Conversation, unknown>;

type Model = (
  turns: readonly unknown[],
  prefill: string,
  signal: AbortSignal,
) => AsyncIterable<string>;

async function chatsOfPage(model: Model): Promise<Chats> {
  const page = await Deno.readTextFile(new URL("docs/guides/agents.md", ROOT));
  const [code] = /^class Conversation[^]*?^const chats = .*/m.exec(page) ?? [];
  assert(code, "the page has no class Conversation");
  const source =
    `export default (define, DefinedLogObject, model) => { ${code} return chats; }`;
  const module = await import(
    `data:application/typescript,${encodeURIComponent(source)}`
  );
  return module.default(define, DefinedLogObject, model);
}

/** Starts a server, and watches a conversation as a browser does. */
async function serve(definition: Chats, storage: Storage) {
  const transport = memory();
  const node = createNode({
    cluster: "chat",
    storage,
    transport,
    logLevel: "none",
  });
  const { chats } = mount(node, { chats: definition });
  await node.start();
  const page = { text: "" };
  chats.watch("ada", {
    start: (text) => void (page.text = text),
    event: (token) => void (page.text += token),
  });
  return { node, chats, page, [Symbol.asyncDispose]: () => node.close() };
}

for (const end of ["throws", "ends without an error"]) {
  Deno.test(`the agent of the guide finishes its answer after a deploy, if an aborted stream ${end}`, async () => {
    const isWatched = Promise.withResolvers<void>();
    const prefills: string[] = [];
    const chats = await chatsOfPage(async function* (_, prefill, signal) {
      const isFirst = prefills.push(prefill) === 1;
      if (!isFirst) await isWatched.promise; // a finished answer has no tokens to show
      yield* ANSWER.slice(prefill.length, isFirst ? HALFWAY : undefined);
      if (!isFirst) return;
      await eventually(() => signal.aborted);
      if (end === "throws") signal.throwIfAborted();
    });
    const storage = memoryStorage();
    await using old = await serve(chats, storage);
    await old.chats.get("ada").ask("Why is the sky blue?");
    await eventually(() => old.page.text.length === HALFWAY);
    assertEquals(await old.node.drain(), true);
    await using next = await serve(chats, storage);
    await eventually(() => next.page.text.length === HALFWAY);
    isWatched.resolve();
    const turns: unknown[] = [];
    for await (const { data } of next.chats.read("ada")) {
      if (turns.push(data) === 2) break;
    }
    assertEquals(turns[1], { role: "assistant", text: ANSWER });
    await eventually(() => next.page.text === ANSWER);
    assertEquals(prefills, ["", ANSWER.slice(0, HALFWAY)]);
  });
}
