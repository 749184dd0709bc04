/** Reads the messages and the dead letters of topics for the dashboard. */
import { quoted } from "@devts/node/internal";
import type { Ask } from "../../admin/target.ts";
import type { CommandEvents } from "../../topics/admin/commands.ts";
import type { DeadLetter, Message } from "../../topics/types.ts";
import {
  numberOf,
  PAGE,
  type Page,
  type Query,
  Refusal,
  type Source,
  TIMEOUT,
} from "./source.ts";

/** Lists the messages before the position `after`, the newest first. */
export async function messages(
  source: Source,
  { name, after }: Query,
): Promise<Page<Message<string>>> {
  const ask = await source.inspector.topics.open(name, TIMEOUT);
  const stats = await ask("stats", {});
  const end = after === "" ? stats.end : Math.min(stats.end, numberOf(after));
  const from = Math.max(stats.start, end - PAGE);
  const items: Message<string>[] = [];
  let cursor = from < end ? await ask("cursor", { from }) : null;
  while (cursor !== null) {
    const page = await ask("read", { after: cursor });
    for (const one of page.filter(({ position }) => position < end)) {
      items.unshift({ ...one, data: source.values(name).of("data", one.data) });
    }
    const last = page.at(-1);
    cursor = last && last.position < end - 1 ? last.cursor : null;
  }
  return { items, next: from > stats.start ? String(from) : null };
}

/** Lists the dead letters of the consumer `id` from the position `after` on, the oldest first. */
export async function letters(
  source: Source,
  { name, id, after }: Query,
): Promise<Page<DeadLetter<string>>> {
  const ask = await openConsumer(source, name, id);
  const values = source.values(name);
  const items: DeadLetter<string>[] = [];
  // A reply holds only a few large messages.
  for (let from = numberOf(after);;) {
    const count = PAGE + 1 - items.length;
    const reply = await ask("failed", { consumer: id, count, from });
    if (reply.length === 0) return { items, next: null };
    for (const one of reply) {
      if (items.length === PAGE) return { items, next: String(from) };
      items.push({
        ...one,
        data: values.of("data", one.data),
        error: values.text("error", one.error),
      });
      from = one.position + 1;
    }
  }
}

/** Rejects if there is no such consumer, as a misspelled name must not create one. */
export async function openConsumer(
  { inspector }: Source,
  topic: string,
  consumer: string,
): Promise<Ask<CommandEvents, "topic">> {
  const ask = await inspector.topics.open(topic, TIMEOUT);
  const { consumers } = await ask("stats", {});
  if (consumers.some(({ name }) => name === consumer)) return ask;
  throw new Refusal(404, `There is no consumer ${quoted(consumer)}.`);
}
