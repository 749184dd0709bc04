import type { PageElements } from "./elements.ts";
import type { RowsView } from "../rows.ts";

/** The form that shows the rows of an object. */
export interface PageRows {
  /** Sets the objects to choose from. Without a credential, a hint replaces the form. */
  offer(names: readonly string[], canRead: boolean): void;
  /** Shows the first rows of an object. */
  open(name: string, key: string): void;
}

/** @param read Returns the rows for a query. Rejects with the reason if that fails. */
export function pageRows(
  { find, make, named, table }: PageElements,
  read: (query: string) => Promise<RowsView>,
): PageRows {
  let offered = "";
  /** Number of the last request. The answers to earlier ones are ignored. */
  let last = 0;

  async function show(
    name: string,
    key: string,
    before: RowsView["rows"] = [],
    after = "",
  ): Promise<void> {
    const own = ++last;
    const [note, more] = [find("rows-note"), find("rows-more")];
    more.hidden = true;
    note.className = "empty";
    note.textContent = "Loading…";
    if (after === "") find("rows").replaceChildren();
    try {
      const page = await read(`${new URLSearchParams({ name, key, after })}`);
      if (own !== last) return;
      const { alarm, next } = page;
      const rows = [...before, ...page.rows];
      const cells = rows.map((
        [row, value],
      ) => [make("span", "", row), make("code", "", value)]);
      table("rows", ["row", "value"], cells, "This object has no rows.");
      note.textContent = alarm === null
        ? ""
        : `Alarm: ${new Date(alarm).toLocaleString()}`;
      more.hidden = next === null;
      more.onclick = () => show(name, key, rows, next ?? "");
    } catch (error) {
      if (own !== last) return;
      note.className = "bad";
      note.replaceChildren(
        ...named(error instanceof Error ? error.message : String(error)),
      );
    }
  }

  find("rows-form").onsubmit = (event) => {
    event.preventDefault();
    show(find("rows-name").value ?? "", find("rows-key").value ?? "");
  };

  return {
    offer(names, canRead) {
      find("rows-form").hidden = !canRead;
      find("rows-hint").hidden = canRead;
      if (JSON.stringify(names) === offered) return;
      offered = JSON.stringify(names);
      find("rows-name").replaceChildren(...names.map((name) => {
        const option = make("option", "", name);
        option.value = name;
        return option;
      }));
    },
    open(name, key) {
      find("rows-name").value = name;
      find("rows-key").value = key;
      show(name, key);
    },
  };
}
