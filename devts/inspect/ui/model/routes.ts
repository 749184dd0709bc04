/** The addresses of the pages, such as `#/queues/mails/7`. They are fragments, so they work under any prefix. */

/** The kinds of features, which begin the addresses of their pages. */
export const KINDS = ["workflows", "queues", "topics", "objects"] as const;
export type Kind = typeof KINDS[number];

/** The choices that narrow a list. */
export type Filters = Readonly<Record<"state" | "filter" | "after", string>>;

/** A page. Missing parts are empty strings. */
export interface Route extends Filters {
  readonly page: string;
  /** The name of a feature, and the id of one of its items. */
  readonly name: string;
  readonly id: string;
}

export function hrefOf(
  page: string,
  name = "",
  id = "",
  { state = "", filter = "", after = "" }: Partial<Filters> = {},
): string {
  // Half of a surrogate pair cannot be encoded.
  const path = [page, name, id].filter(Boolean).map((part) =>
    encodeURIComponent(part.replace(/\p{Cs}/gu, "\uFFFD"))
  );
  const query = String(
    new URLSearchParams(
      Object.entries({ state, filter, after }).filter(([, value]) => value),
    ),
  );
  return `#/${path.join("/")}${query && "?"}${query}`;
}

/** Returns the address of the same list with other filters. Without `after`, that is its first page. */
export function hrefWith(route: Route, changes: Partial<Filters>): string {
  return hrefOf(route.page, route.name, route.id, {
    ...route,
    after: "",
    ...changes,
  });
}

export function searchHref(filter: string): string {
  return hrefOf("search", "", "", { filter });
}

export function routeOf(hash: string): Route {
  const [path = "", ...rest] = hash.split("?");
  const [, page = "", name = "", id = ""] = path.split("/").map(decoded);
  const get = (name: string): string =>
    new URLSearchParams(rest.join("?")).get(name) ?? "";
  return {
    page,
    name,
    id,
    state: get("state"),
    filter: get("filter"),
    after: get("after"),
  };
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
