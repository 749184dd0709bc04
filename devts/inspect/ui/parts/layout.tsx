/** @jsxImportSource preact */
/** The building blocks of the pages. */
import type { ComponentChild, ComponentChildren, VNode } from "preact";
import type { Page } from "../../data/source.ts";
import { capitalized, rounded } from "../model/format.ts";
import { hrefOf, hrefWith, type Route } from "../model/routes.ts";
import type { Loading } from "./session.ts";
import { Badge, Sentence } from "./text.tsx";

/** Each heading, with the function that returns the cell of an item. A number or `null` is a figure. */
export type Columns<T> = Readonly<Record<string, (item: T) => ComponentChild>>;

/** The title of a page, below the path to it. Its children are the actions. */
export function Title(
  { route: { page, name, id }, state, children }: {
    route: Route;
    state?: string | undefined;
    children?: ComponentChildren;
  },
): VNode {
  return (
    <div class="title">
      <nav aria-label="Path">
        <a href="#/">{capitalized(page)}</a>
        {id && <a href={hrefOf(page, name)}>{name}</a>}
      </nav>
      <h1>{id || name}</h1>
      {state && <Badge state={state} />}
      <span class="actions">{children}</span>
    </div>
  );
}

export function Card(
  { title, note, id, children }: {
    title: string;
    note?: string;
    id?: string;
    children: ComponentChildren;
  },
): VNode {
  return (
    <section>
      <h2>
        {title} <small>{note}</small>
      </h2>
      <div id={id}>{children}</div>
    </section>
  );
}

/** Shows values by their names, except the empty ones. */
export function Facts(
  { facts, isLarge }: {
    facts: Readonly<Record<string, ComponentChild>>;
    isLarge?: boolean;
  },
): VNode {
  return (
    <dl id="facts" class={isLarge ? "large" : ""}>
      {Object.entries(facts).filter(([, value]) => !isEmpty(value)).map((
        [name, value],
      ) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{cellOf(value)}</dd>
        </div>
      ))}
    </dl>
  );
}

interface TableProps<T> {
  readonly columns: Columns<T>;
  /** The text that replaces a table without rows. */
  readonly empty?: string;
}

/** Leaves out the columns that are empty in all rows. On a phone, each row becomes a block. */
export function Table<T>(
  { items, columns, empty }: TableProps<T> & { items: readonly T[] },
): VNode {
  if (items.length === 0) return <p class="soft">{empty}</p>;
  const shown = Object.entries(columns).map(([head, cellOf]) => {
    const cells = items.map(cellOf);
    const isFigure = cells.every((cell) =>
      cell === null || typeof cell === "number"
    );
    return { head, cells, look: isFigure ? "number" : head ? "" : "buttons" };
  }).filter(({ cells }) => !cells.every(isEmpty));
  return (
    <table class="items">
      <thead>
        <tr>
          {shown.map(({ head, look }) => (
            <th key={head} class={look}>{head}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {items.map((_, at) => (
          <tr key={at}>
            {shown.map(({ head, cells, look }) => (
              <td key={head} class={look} data-head={head}>
                {cellOf(cells[at])}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** Says that an answer is on its way, or why it has failed. */
export function Progress(
  { of: { data, error } }: { of: Loading<unknown> },
): VNode | null {
  if (error) {
    return (
      <p class="notice is-failed" role="alert">
        <Sentence parts={[error]} />
      </p>
    );
  }
  return data ? null : <p class="soft loading">Loading…</p>;
}

/** Shows one page of items, with links to the others. */
export function List<T>(
  { route, of, ...table }: TableProps<T> & {
    route: Route;
    of: Loading<Page<T>>;
  },
): VNode {
  const { data, reload } = of;
  return (
    <>
      <Progress of={of} />
      {data?.note && <p class="notice is-blocked">{data.note}</p>}
      {data && <Table items={data.items} {...table} />}
      <Pager route={route} next={data?.next ?? null}>
        <button type="button" onClick={reload}>Refresh</button>
      </Pager>
    </>
  );
}

export function Pager(
  { route, next, children }: {
    route: Route;
    next: string | null;
    children?: ComponentChildren;
  },
): VNode {
  return (
    <nav class="pager" aria-label="Pages">
      {children}
      {route.after && <a href={hrefWith(route, {})}>First page</a>}
      {next !== null && (
        <a href={hrefWith(route, { after: next })}>
          Next page
        </a>
      )}
    </nav>
  );
}

export function Tabs(
  { route, states }: { route: Route; states: readonly string[] },
): VNode {
  return (
    <nav class="tabs" aria-label="States">
      {states.map((state) => (
        <a
          key={state}
          href={hrefWith(route, { state })}
          aria-current={state === route.state}
        >
          {state}
        </a>
      ))}
    </nav>
  );
}

/** A text field that opens the address for its text at Enter. */
export function Finder(
  { id, label, text, to }: {
    id: string;
    label: string;
    text: string;
    to: (text: string) => string;
  },
): VNode {
  return (
    <form
      role="search"
      onSubmit={(event) => {
        event.preventDefault();
        location.hash = to(
          event.currentTarget.querySelector("input")?.value.trim() ?? "",
        );
      }}
    >
      <input
        key={text}
        id={id}
        type="search"
        defaultValue={text}
        placeholder={label}
        aria-label={label}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
      />
    </form>
  );
}

function isEmpty(value: ComponentChild): boolean {
  return value === "" || value === false || value === undefined;
}

function cellOf(value: ComponentChild): ComponentChild {
  if (typeof value === "number") return rounded(value);
  return value === null ? "–" : value || null;
}
