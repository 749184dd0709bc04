// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno task bench [TEXT]` measures devts and raw TCP, and prints Markdown. `deno task
 * bench:peers [TEXT]` also measures other event systems. With a text, only the workloads
 * whose name contains it are measured.
 *
 * `--over tls` and `--over quic` compare devts with a secret to raw connections of the same
 * kind.
 *
 * `--against COMMIT` compares the CPU time of this checkout with that of an earlier commit.
 *
 * `--on COMMAND` compares Deno with another runtime, such as `node` or `bun`, which runs the package
 * that `npm run prepare` has built.
 *
 * With `--peers` and without a text, the report is also written to `bench/results/`.
 *
 * @module
 */

import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { parseArgs } from "@std/cli/parse-args";
import { unpackReleased } from "../tests/harness/released.ts";
import { ROOT } from "../tools/members.ts";
import { compare, comparisonTable } from "./events/against.ts";
import { chart } from "./events/chart.ts";
import {
  devts,
  devtsIn,
  devtsOn,
  devtsOver,
  devtsReusing,
} from "./events/devts_peer.ts";
import { measure, type Work } from "./events/measure.ts";
import type { Peer } from "./events/peer.ts";
import { raw, rawOver } from "./events/raw_peer.ts";
import {
  markdown,
  type Missing,
  type Report,
  type Table,
} from "./events/report.ts";
import { platform, type Versions } from "./report/versions.ts";
import { WORKS } from "./events/works.ts";

const USAGE = `Usage: deno task bench [TEXT] [OPTION]

TEXT              measures only the workloads whose name contains it
--over tls|quic   encrypts
--against COMMIT  compares with an earlier commit
--on COMMAND      compares with another runtime, such as node
--peers           also measures other event systems`;
const REPETITIONS = 5;
/** Duration of a turn in ms. A run without other systems takes less than 2 minutes. */
const DURATION = 700;

/** The measured systems, and those that are missing. */
interface Systems {
  readonly peers: readonly Peer[];
  readonly missing: readonly Missing[];
}

/** Runs the command line; resolves to the exit code. */
async function main(args: string[]): Promise<number> {
  const unknown: string[] = [];
  const { _: rest, peers: all, over, against, on, help } = parseArgs(args, {
    boolean: ["peers", "help"],
    string: ["over", "against", "on"],
    unknown: (text, key) => {
      if (key !== undefined) unknown.push(text);
      return key === undefined;
    },
  });
  if (help || unknown.length > 0) {
    console.error(USAGE);
    return help ? 0 : 2;
  }
  if (over !== undefined && over !== "tls" && over !== "quic") {
    console.error(`Cannot measure over "${over}": it is "tls" or "quic"`);
    return 2;
  }
  const text = rest.join(" ");
  const works = WORKS.filter(({ name }) => name.includes(text));
  if (works.length === 0) {
    console.error(
      `Cannot measure "${text}": the workloads are\n${
        WORKS.map(({ name }) => `  ${name}`).join("\n")
      }`,
    );
    return 2;
  }
  if (typeof against === "string") return await compareWith(against, works);
  const { peers, missing } = typeof on === "string"
    ? { peers: [devts, devtsOn(on)], missing: [] }
    : all
    ? await allSystems()
    : quick(over);
  const tables: Table[] = [];
  for (const work of works) {
    const results = await measure(work, peers, {
      repetitions: REPETITIONS,
      duration: DURATION,
      progress: (line) => console.error(`${work.name}: ${line}`),
    });
    tables.push({ work, results });
  }
  const report = {
    repetitions: REPETITIONS,
    tables,
    platform: await platform(),
    versions: await versionsOf(peers),
    missing,
  };
  console.log(markdown(report));
  if (all && text === "") await write(report);
  return failed(report) ? 1 : 0;
}

function quick(over: "tls" | "quic" | undefined): Systems {
  if (over === undefined) {
    return { peers: [raw, devts, devtsReusing], missing: [] };
  }
  const secret = encodeSecret(createSecret());
  const peers = [rawOver(over, secret), devtsOver(over, secret)];
  return { peers, missing: [] };
}

/** Compares this checkout with an earlier commit, and prints a table; resolves to the exit code. */
async function compareWith(
  commit: string,
  works: readonly Work[],
): Promise<number> {
  const root = await unpackReleased(commit);
  if (root === null) {
    console.error(`Cannot compare with "${commit}": there is no such commit`);
    return 2;
  }
  await using stack = new AsyncDisposableStack();
  stack.defer(() => Deno.remove(root, { recursive: true }));
  // Up to 0.7.0, the program is directly in `bench/`.
  const folder = await Deno.stat(new URL("bench/events/", root))
    .then(() => "bench/events/", () => "bench/");
  const earlier = devtsIn(new URL(folder, root), commit);
  const comparisons = [];
  for (const work of works) {
    const progress = (line: string) => console.error(`${work.name}: ${line}`);
    comparisons.push(await compare(work, [earlier, devts], progress));
  }
  console.log(comparisonTable(commit, comparisons));
  return 0;
}

/** The import is dynamic, because it installs the packages of the other systems. */
async function allSystems(): Promise<Systems> {
  const { peers } = await import("./peers/mod.ts");
  const others = await peers();
  return {
    peers: [raw, devts, devtsReusing, ...others.peers],
    missing: others.missing,
  };
}

async function versionsOf(
  peers: readonly Peer[],
): Promise<ReadonlyMap<string, Versions>> {
  const versions = new Map<string, Versions>();
  for (const peer of peers) versions.set(peer.name, await peer.versions());
  return versions;
}

async function write(report: Report): Promise<void> {
  const folder = new URL("bench/results/", ROOT);
  const text = new URL("events.md", folder);
  const image = new URL("events.svg", folder);
  await Deno.writeTextFile(image, chart(report.tables, devts.name));
  await Deno.writeTextFile(text, markdown(report, "events.svg"));
  // Formats the files like the rest of the project.
  const args = ["fmt", "--quiet", text.pathname, image.pathname];
  await new Deno.Command(Deno.execPath(), { args }).output();
}

/** Prints the failed runs; returns true if there are any. */
function failed({ tables, missing }: Report): boolean {
  const failures = tables.flatMap(({ work, results }) =>
    results.filter(({ failure }) => failure !== undefined).map((result) =>
      `${work.name}: ${result.peer} ${result.failure}`
    )
  );
  for (const failure of failures) console.error(failure);
  for (const { name, reason } of missing) console.error(`${name}: ${reason}`);
  return failures.length > 0 || missing.length > 0;
}

if (import.meta.main) Deno.exitCode = await main(Deno.args);
