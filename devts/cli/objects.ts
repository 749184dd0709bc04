// deno-lint-ignore-file no-console -- writes for a person

/** The commands `devts objects …`, which show and call single objects. */
import { printable, quoted, reasonOf } from "@devts/node/internal";
import {
  AdminClient,
  type Feature,
  listKeys,
  readRows,
} from "@devts/node/objects/internal";
import { hintFor, UsageError } from "./arguments.ts";
import type { Session, SessionCommand } from "./cluster_session.ts";
import { STANDARD_INPUT } from "./input.ts";
import { oneLine, printJson, printTable } from "./output.ts";
import { plainOf, readData, textOf } from "./values.ts";

/** Stands for the value of a secret row. */
const HIDDEN = "(hidden)";

/** The commands for objects. */
export const OBJECT_COMMANDS: readonly SessionCommand[] = [
  adminCommand({
    name: "objects keys",
    args: "[NAME] [PREFIX]",
    options: ["count"],
    isReadOnly: true,
    about: "lists the features, or --count N keys (1000) of one",
  }, keys),
  adminCommand({
    name: "objects show",
    args: "NAME KEY",
    options: ["count"],
    isReadOnly: true,
    about: "prints the alarm and the first --count N rows (100) of an object",
  }, show),
  adminCommand({
    name: "objects call",
    args: "NAME KEY METHOD [DATA …]",
    about: "calls a method of an object, and prints its result",
  }, call),
];

/** Returns a command that uses the service for tools. */
export function adminCommand(
  declared: Omit<SessionCommand, "run">,
  work: (session: Session, client: AdminClient) => Promise<void>,
): SessionCommand {
  const run = async (session: Session): Promise<void> => {
    try {
      await work(
        session,
        await AdminClient.of(session.node, { timeout: session.timeout }),
      );
    } catch (cause) {
      if (cause instanceof UsageError) throw cause;
      throw new Error(
        printable(`"${declared.name}" has failed: ${reasonOf(cause)}`),
        { cause },
      );
    }
  };
  return { ...declared, run };
}

async function keys(
  { args: [name, prefix], number, isJson }: Session,
  client: AdminClient,
): Promise<void> {
  const count = number("count", 1_000);
  const found: string[] = [];
  const all = name === undefined
    ? (await client.features()).map(({ name }) => name)
    : listKeys(client, await findFeature(client, name), prefix);
  for await (const key of all) {
    if (found.length === count) {
      console.error(
        `There are more than ${count} keys: raise --count, or pass a prefix`,
      );
      break;
    }
    found.push(key);
  }
  found.sort();
  if (isJson) printJson(found);
  else for (const key of found) console.log(oneLine(key));
}

async function show(
  { args: [name = "", key = ""], number, isJson }: Session,
  client: AdminClient,
): Promise<void> {
  const count = number("count", 100);
  const feature = await findFeature(client, name);
  let page = await readRows(client, feature, key, { count });
  const rows = [...page.rows];
  while (page.next !== null && rows.length < count) {
    page = await readRows(client, feature, key, {
      after: page.next,
      count: count - rows.length,
    });
    for (const row of page.rows) rows.push(row);
  }
  if (rows.length === 0 && page.alarm === null) {
    throw new Error(
      `the key ${quoted(page.key)} of ${quoted(feature.name)} has no data`,
    );
  }
  if (page.next !== null) {
    console.error(`There are more than ${count} rows: raise --count`);
  }
  const values = rows.map(([name, value, version]) => ({
    name,
    value: feature.isSecret ? HIDDEN : plainOf(value),
    ...version !== undefined && { version },
  }));
  if (isJson) {
    return printJson({ key: page.key, alarm: page.alarm, rows: values });
  }
  if (page.alarm !== null) {
    console.log(`Alarm: ${new Date(page.alarm).toISOString()}`);
  }
  const hasVersions = rows.some(([, , version]) => version !== undefined);
  printTable(
    ["row", ...hasVersions ? ["version"] : [], "value"],
    rows.map((
      [name, value, version = 0],
    ) => [
      name,
      ...hasVersions ? [String(version)] : [],
      feature.isSecret ? HIDDEN : textOf(value),
    ]),
  );
}

async function call(
  { args: [name = "", key = "", method = "", ...texts], isJson }: Session,
  client: AdminClient,
): Promise<void> {
  if (texts.filter((text) => text === STANDARD_INPUT).length > 1) {
    throw new UsageError(
      `Only one DATA can be "-", the standard input. For a dash, pass '"-"'`,
    );
  }
  const args = await Promise.all(texts.map((text) => readData(text)));
  const feature = await findFeature(client, name);
  const { methods } = feature;
  if (methods === null) {
    throw new Error(
      `${
        quoted(feature.name)
      } is built in, and only the application calls its objects`,
    );
  }
  if (!methods.includes(method)) {
    const hint = hintFor(method, methods) || `: use ${methods.join(", ")}`;
    throw new Error(
      `${quoted(feature.name)} has no method ${quoted(method)}${hint}`,
    );
  }
  const result = await client.call(feature, key, method, args);
  if (isJson) printJson(plainOf(result));
  else if (result !== undefined) console.log(printable(textOf(result)));
}

/** Returns a feature by its name. The name that the application has given to `use` is enough. */
async function findFeature(
  client: AdminClient,
  name: string,
): Promise<Feature> {
  const all = await client.features();
  const inner = all.filter((one) => one.name.startsWith(`${name}/`));
  const found = all.find((one) => one.name === name) ??
    (inner.length === 1 ? inner[0] : undefined);
  if (found) return found;
  const names = all.map(({ name }) => name);
  throw new Error(
    `there is no feature ${quoted(name)}${
      hintFor(name, names) || `: use ${names.join(", ")}`
    }`,
  );
}
