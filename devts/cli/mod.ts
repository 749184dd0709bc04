// deno-lint-ignore-file no-console -- writes for a person

/**
 * The command line of the package. It creates secrets and keys, and shows and uses running
 * clusters.
 *
 * ```sh
 * deno run --allow-read --allow-write jsr:@devts/devts/cli new chat
 * deno run jsr:@devts/devts/cli secret
 * deno run --allow-read --allow-write jsr:@devts/devts/cli keys new node.json
 * deno run --allow-read jsr:@devts/devts/cli keys sign authority.json KEY --cluster demo
 * deno run --allow-net jsr:@devts/devts/cli members --join 7946 --cluster demo
 * ```
 *
 * With Node.js or Bun, `npx @devts/devts secret` and `bun --bun x @devts/devts secret` do the same.
 *
 * @module
 */

import process from "node:process";
import { encodePublicKey, nodeIdOf, parseKey } from "@devts/protocol/identity";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { withoutPasswords, withoutSecrets } from "../compose/key_files.ts";
import {
  createIdentityFile,
  readIdentityFile,
  signIdentity,
} from "../compose/identity.ts";
import {
  type Arguments,
  type Command,
  hintFor,
  namesIn,
  readArguments,
  UsageError,
} from "./arguments.ts";
import { CLUSTER_COMMANDS } from "./cluster_commands.ts";
import { completionsFor } from "./completions.ts";
import { NEW } from "./new.ts";
import { SCHEMA } from "./schema.ts";
import { checkOptions } from "./surplus_options.ts";

const DAY = 86_400_000;
/** Width of the first column of the usage. */
const INDENT = 26;

const COMMANDS: ReadonlyMap<string, Command> = new Map<string, Command>([
  ["new", NEW],
  ["secret", {
    args: "",
    about: "prints a new secret",
    run: () => console.log(encodeSecret(createSecret())),
  }],
  ["schema", SCHEMA],
  ["keys new", {
    args: "FILE",
    ignores: ["overwrite"],
    about:
      "creates a key in a new file, and prints its public key\n(needs --allow-read --allow-write)",
    run: ({ args: [file = ""] }) => makeKey(file),
  }],
  ["keys sign", {
    args: "AUTHORITY KEY",
    options: ["cluster", "days", "emit", "handle"],
    about: `signs a public key with the authority in a file, and prints the
grant, for --cluster NAME and --days N (365). For a guest, add the
events that it may use: --emit NAMES --handle NAMES`,
    run: signKey,
  }],
  ["completions", {
    args: "SHELL",
    isReadOnly: true,
    about: "prints the completions for bash, zsh or fish",
    run: ({ args: [shell = ""] }) =>
      console.log(completionsFor(shell, [...COMMANDS.keys()])),
  }],
  ...CLUSTER_COMMANDS,
]);

const OPTIONS_USAGE =
  `With PostgreSQL, the variables DATABASE_URL and CLUSTER_SECRET are enough to join.
Beside a development server, which has no secret, commands need no options.

Options of the commands that join a cluster:
  --join ADDRESS          a node of the cluster: a port, HOST:PORT, or an address;
                          or nats://HOST:PORT, the NATS server of the cluster
                          (7946, for a development server)
  --cluster NAME          name of the cluster, unless its database has no other,
                          or the node is on this machine and has no secret
  --schema NAME           its schema, if the database has several of devts
  --secret FILE           file with the secret, in place of CLUSTER_SECRET
  --identity FILE         file with a key, --grant FILE with its grant, and
                          --authority KEY, the public key of the authority
  --router NAME           router of the cluster: peer (default), hop, path, map, gossip
  --layers FILE           module whose default export has the application's own
                          transport, router, codec or plugins
  --timeout MS            time limit for joining and for replies (10000)
  --json                  prints JSON

DATA is JSON, or else a string; - reads it from the standard input.
Integers beyond 2^53 become strings. The first letters of an ID are enough.`;

/**
 * Runs a command line.
 *
 * @example
 * ```ts ignore
 * import { main } from "@devts/devts/cli";
 *
 * console.log(await main(["secret"])); // prints 0
 * ```
 *
 * @param args Name of a command, and its arguments.
 * @returns The exit code: 0, 1 if it failed, or 2 if the arguments are wrong.
 */
export async function main(args: readonly string[]): Promise<number> {
  try {
    const options = readArguments(args);
    if (options.isHelp) {
      console.log(usageOf(options.args));
      return 0;
    }
    if (options.args.length === 0) throw new UsageError(usageOf([]));
    const [name, command] = findCommand(options.args);
    const given = options.args.slice(name.split(" ").length);
    const all = command.args.split(" ").filter(Boolean);
    const needed = all.filter((arg) => /^\w/.test(arg)).length;
    const max = command.args.includes("…") ? Infinity : all.length;
    if (given.length < needed || given.length > max) {
      throw new UsageError(
        given.length < needed
          ? `"${name}" needs ${command.args}`
          : `"${name}" does not take "${given[max]}"`,
      );
    }
    checkOptions(name, command, options);
    await command.run({ ...options, args: given });
    return 0;
  } catch (error) {
    if (!(error instanceof UsageError)) {
      console.error(
        error instanceof Error ? withoutPasswords(error.message) : error,
      );
      return 1;
    }
    // It may quote an argument that is in the wrong place.
    console.error(withoutSecrets(withoutPasswords(error.message), args));
    console.error("Add --help to see all arguments and options.");
    return 2;
  }
}

/** Returns the command that the first words name. */
function findCommand(words: readonly string[]): [string, Command] {
  for (const name of [words.slice(0, 2).join(" "), words[0] ?? ""]) {
    const command = COMMANDS.get(name);
    if (command !== undefined) return [name, command];
  }
  const [first = "", second] = words;
  const inner = [...COMMANDS.keys()].filter((name) =>
    name.startsWith(`${first} `)
  ).map((name) => name.slice(first.length + 1));
  if (inner.length === 0) {
    const names = [...COMMANDS.keys()].map((name) => name.split(" ")[0] ?? "");
    throw new UsageError(`Unknown command "${first}"${hintFor(first, names)}`);
  }
  throw new UsageError(
    second === undefined
      ? `"${first}" needs one of these words: ${inner.join(", ")}`
      : `Unknown command "${first} ${second}"${hintFor(second, inner)}`,
  );
}

/** Returns the usage of the command that the first word names, or of all. */
function usageOf([first = ""]: readonly string[]): string {
  const lines = (commands: Iterable<readonly [string, Command]>): string =>
    [...commands].map(([name, { args, about }]) => {
      const head = `  ${`${name} ${args}`.trim()}`;
      const start = head.length < INDENT - 1
        ? head.padEnd(INDENT)
        : `${head}\n${" ".repeat(INDENT)}`;
      return start + about.replaceAll("\n", `\n${" ".repeat(INDENT)}`);
    }).join("\n");
  const named = [...COMMANDS].filter(([name]) => name.split(" ")[0] === first);
  if (named.length > 0) {
    const joins = CLUSTER_COMMANDS.has(named[0]?.[0] ?? "");
    return `Usage:\n${lines(named)}${joins ? `\n\n${OPTIONS_USAGE}` : ""}`;
  }
  const local = [...COMMANDS].filter(([name]) => !CLUSTER_COMMANDS.has(name));
  return `Usage: deno run jsr:@devts/devts/cli COMMAND
       npx @devts/devts COMMAND

${lines(local)}

Commands that join a cluster (in Deno with --allow-net, --allow-read for files,
and --allow-env --allow-sys for PostgreSQL):
${lines(CLUSTER_COMMANDS)}

${OPTIONS_USAGE}`;
}

async function makeKey(path: string): Promise<void> {
  const { id, key } = await createIdentityFile(path);
  console.error(`The node with this key has the id ${id}. Its public key:`);
  console.log(encodePublicKey(key));
}

async function signKey(
  { args: [path = "", text = ""], text: option, number }: Arguments,
): Promise<void> {
  const cluster = option("cluster");
  if (cluster === undefined) {
    throw new UsageError('"keys sign" needs --cluster NAME');
  }
  const key = parseKey(text);
  const now = Date.now();
  const until = now + number("days", 365) * DAY;
  const [emit, handle] = [option("emit"), option("handle")];
  const isGuest = emit !== undefined || handle !== undefined;
  const rights = { emit: namesIn(emit), handle: namesIn(handle) };
  console.log(
    await signIdentity(await readIdentityFile(path), {
      cluster,
      key,
      from: now - DAY,
      until,
      ...(isGuest ? { rights } : {}),
    }),
  );
  console.error(`Signed for node ${await nodeIdOf(key)}.`);
}

if (import.meta.main) process.exitCode = await main(process.argv.slice(2));
