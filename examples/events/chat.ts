/**
 * A chat: each typed line reaches all other members of the cluster.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/events/chat.ts --name ada       # prints its cluster port
 * deno run --allow-net=127.0.0.1 examples/events/chat.ts 7946 --name bob  # joins there
 * ```
 *
 * `own_transport.ts` and `own_router.ts` run the same chat with other parts.
 *
 * @module
 */
import process from "node:process";
import {
  createNode,
  type Member,
  type Node,
  type NodeOptions,
} from "@devts/devts";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
} from "../lib/arguments.ts";
import { linesOf } from "../lib/lines.ts";
import { interrupted, run } from "../lib/program.ts";

/** The events of a chat. */
export interface ChatEvents {
  /** A line of the chat. */
  say(text: string): void;
}

/**
 * Prints the lines of the chat, and the names of members that join. Call it before `join`:
 * a node drops events that arrive before their handler. The metadata of a node is its
 * user's name.
 */
export function chat(
  node: Node<ChatEvents>,
  print: (line: string) => void,
): void {
  function nameOf({ id, meta }: Pick<Member, "id" | "meta">): string {
    return typeof meta === "string" ? meta : id;
  }
  node.onSystem(
    "join",
    (member) => print(plain(`* ${nameOf(member)} is here`)),
  );
  node.on("say", (text, { from }) => {
    const member = node.members.get(from) ?? { id: from, meta: undefined };
    print(plain(`${nameOf(member)}: ${text}`));
  });
}

/** Replaces control characters, so that other users cannot move the cursor or change colours. */
function plain(text: string): string {
  return text.replace(/\p{Cc}/gu, "\uFFFD");
}

/** Runs the chat with these arguments. `parts` replaces parts of the node. */
export async function runChat(
  args: Arguments,
  parts: Partial<NodeOptions> = {},
): Promise<void> {
  const { options, listen, entries } = await nodeArguments(
    args,
    parts.transport?.schemes[0],
  );
  const name = args.values.get("name");
  const stop = interrupted();

  const node = createNode<ChatEvents>({
    ...options,
    meta: name,
    ...parts,
  });
  chat(node, console.log);
  await node.listen(listen);
  await node.join(...entries);
  await Promise.race([sayAll(node, linesOf(process.stdin)), stop]);
  await node.close(); // leaves the cluster
}

async function sayAll(
  node: Node<ChatEvents>,
  lines: AsyncIterable<string>,
): Promise<void> {
  for await (const line of lines) await node.emit("say", line);
}

/** The arguments and options of every chat. */
export const CHAT_USAGE: Usage = {
  synopsis: "events/chat.ts [cluster port]",
  permissions: "--allow-net=127.0.0.1",
  about:
    "A chat: each line reaches everyone in the cluster. It joins at the cluster port, or\n" +
    "starts a cluster.",
  positional: 1,
  options: {
    ...NODE_OPTIONS,
    name: { value: "NAME", help: "what the others call you" },
  },
};

if (import.meta.main) await run(CHAT_USAGE, runChat);
