/** @jsxImportSource preact */
/** Shows names, values and times. The text of users only ever becomes text nodes. */
import type { ComponentChild, VNode } from "preact";
import { isCommand } from "../../commands.ts";
import type { ShownLabels } from "../../data/values.ts";
import { plainName } from "../model/names.ts";
import type { Part } from "../model/problems.ts";
import { searchHref } from "../model/routes.ts";
import { BASE, useSession } from "./session.ts";

/** Matches a generated id, with its quotes. */
const ID = /("?)\b(cli-[0-9a-f]{6,}|[0-9a-f]{32})\b\1/g;
/** Length up to which a value fits one line, in characters. */
const SHORT = 70;

/** Links the name of a node to the explanation of its route. Its tooltip has the id. */
export function NodeName({ id }: { id: string }): VNode {
  const name = useSession().names.get(id);
  return (
    <a
      class="id"
      href={`${BASE}explain/${encodeURIComponent(id)}`}
      title={name ? `${name}\n${id}` : id}
    >
      {name ?? plainName(id)}
    </a>
  );
}

/** Shows a sentence, with names in place of the ids of nodes. */
export function Sentence({ parts }: { parts: readonly Part[] }): VNode {
  const { names } = useSession();
  function shown(part: Part): ComponentChild {
    if (typeof part === "string") return withNames(part);
    if ("node" in part) return <NodeName id={part.node} />;
    return <b>{part.href ? <a href={part.href}>{part.name}</a> : part.name}</b>;
  }
  function withNames(text: string): ComponentChild[] {
    const all: ComponentChild[] = [];
    let done = 0;
    for (const { 0: whole, 2: id = "", index } of text.matchAll(ID)) {
      // Jobs and keys may have ids of the same form.
      if (!names.has(id) && !isCommand(id)) continue;
      all.push(text.slice(done, index), <NodeName id={id} />);
      done = index + whole.length;
    }
    return [...all, text.slice(done)];
  }
  return <span>{parts.map(shown)}</span>;
}

export function Badge({ state }: { state: string }): VNode {
  return <span class={`badge is-${state.replace(/\W.*/s, "")}`}>{state}</span>;
}

/** Shows a time in the zone of the browser. Its tooltip has it in UTC. */
export function When({ at }: { at: number | null }): VNode | null {
  if (!at) return null;
  const date = new Date(at);
  return (
    <time title={date.toJSON()}>
      {date.toLocaleString(undefined, {
        dateStyle: "medium",
        timeStyle: "medium",
      })}
    </time>
  );
}

export function Json({ text }: { text: string }): VNode {
  return (
    <pre tabIndex={text.length > SHORT ? 0 : undefined}>{indented(text)}</pre>
  );
}

/** Shows a value in one line, which unfolds if the value is long. */
export function Brief({ text }: { text: string }): VNode | null {
  if (text.length <= SHORT) return text ? <code>{text}</code> : null;
  return (
    <details>
      <summary>
        <code>{text.slice(0, SHORT / 2)}…</code>
      </summary>
      <Json text={text} />
    </details>
  );
}

/** Shows the first line of an error, which unfolds to its stack. */
export function Failure({ text }: { text: string }): VNode | null {
  const [line = ""] = text.slice(0, 4 * SHORT).split("\n");
  const message = <Sentence parts={[line]} />;
  if (line === text) return text ? <span class="bad">{message}</span> : null;
  return (
    <details>
      <summary class="bad">{message}</summary>
      <pre>{text}</pre>
    </details>
  );
}

/** Links each label to all that has it. */
export function Labels({ labels }: { labels: ShownLabels }): VNode {
  return (
    <span class="labels">
      {labels.map(([name, value]) => (
        <a key={name} href={searchHref(`${name}=${value}`)}>
          <small>{name}</small> {value}
        </a>
      ))}
    </span>
  );
}

function indented(json: string): string {
  try {
    return JSON.stringify(JSON.parse(json), null, 2);
  } catch {
    // The value was cut, or is hidden.
    return json;
  }
}
