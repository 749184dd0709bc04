// deno-lint-ignore-file no-console -- writes for a person

/** The commands `devts backup`, `devts restore` and `devts unfreeze`. */
import { fchmodSync, fstatSync } from "node:fs";
import process from "node:process";
import type { Node } from "@devts/node";
import { printable, reasonOf } from "@devts/node/internal";
import {
  backup,
  type BackupSummary,
  restore,
  type TransferOptions,
  unfreeze,
} from "../backup/mod.ts";
import { isStandardOutput } from "../backup/pipes.ts";
import { notUndone } from "../backup/warnings.ts";
import { exitOnSignal } from "../compose/shutdown.ts";
import { namesIn } from "./arguments.ts";
import type { Session, SessionCommand } from "./cluster_session.ts";
import { jsonOf, printJson, printTable, showProgress } from "./output.ts";
import { transferProgress } from "./transfer_progress.ts";

/** The commands for backups. */
export const BACKUP_COMMANDS: readonly SessionCommand[] = [
  {
    name: "backup",
    args: "FILE",
    options: ["freeze", "skip"],
    // It replaces its file anyway.
    ignores: ["overwrite"],
    about:
      "writes all stored data into a file (needs --allow-write), or with -\nto the output; --freeze stops all calls first, for a move, and\n--skip NAMES leaves features out",
    run: runBackup,
  },
  {
    name: "restore",
    args: "FILE",
    options: ["overwrite", "skip", "ignore-tables"],
    about:
      "loads a backup into a running, empty cluster, with - from the input;\n--overwrite deletes its data first, --skip NAMES leaves features out, and\n--ignore-tables accepts tables of once() that do not fit the file",
    run: runRestore,
  },
  {
    name: "unfreeze",
    args: "",
    about: 'lets a cluster take calls again after "backup --freeze"',
    run: runUnfreeze,
  },
];

async function runBackup(
  { node, args: [file = ""], flag, text, isJson }: Session,
): Promise<void> {
  const freeze = flag("freeze");
  const skip = namesIn(text("skip"));
  const isOutput = await isStandardOutput(file);
  if (isOutput) protectOutput();
  // The output must have nothing but the backup.
  const print = isOutput ? console.error : console.log;
  const summary = await transfer(
    node,
    "Backing up",
    "No backup was written",
    (options) => backup(node, file, { ...options, freeze, skip }),
  );
  if (isJson) return print(jsonOf({ file, frozen: freeze, ...summary }));
  printFeatures(summary, print);
  print(
    printable(
      `Wrote ${summary.bytes} bytes to ${file === "-" ? "the output" : file}.`,
    ),
  );
  if (freeze) {
    print(
      'The cluster is frozen. Restore the file elsewhere, or continue here with "devts unfreeze".',
    );
  }
}

/** Makes the file of `backup - > FILE`, which the shell has created, as private as other backups. */
function protectOutput(): void {
  if (process.platform === "win32") return;
  try {
    if (fstatSync(1).isFile()) fchmodSync(1, 0o600);
  } catch (error) {
    console.error(
      `Warning: other users may be able to read the backup: ${
        reasonOf(error)
      }. Run "chmod 600" on its file`,
    );
  }
}

async function runRestore(
  { node, args: [file = ""], flag, text, isJson }: Session,
): Promise<void> {
  const skip = namesIn(text("skip"));
  const summary = await transfer(
    node,
    "Restoring",
    "The restore has not finished: repeat it",
    (options) =>
      restore(node, file, {
        ...options,
        overwrite: flag("overwrite"),
        ignoreTables: flag("ignore-tables"),
        skip,
      }),
  );
  const created = new Date(summary.created).toISOString();
  const warning = notUndone(summary);
  if (warning) console.error(`Warning: ${warning}`);
  if (isJson) return printJson({ file, ...summary });
  printFeatures(summary);
  console.log(
    printable(`Restored the backup of "${summary.cluster}" from ${created}.`),
  );
}

async function runUnfreeze({ node, isJson }: Session): Promise<void> {
  const unfrozen = await unfreeze(node);
  if (isJson) printJson({ unfrozen });
  else {
    console.log(
      unfrozen.length > 0
        ? "The cluster takes calls again."
        : "The cluster was not frozen.",
    );
  }
}

/** Shows the progress of some work. A signal stops it, lets it clean up, and makes the exit code 1. */
async function transfer(
  node: Node,
  verb: string,
  ifInterrupted: string,
  work: (options: TransferOptions) => Promise<BackupSummary>,
): Promise<BackupSummary> {
  const abort = new AbortController();
  const running = work({
    signal: abort.signal,
    onProgress: transferProgress(verb),
  }).finally(() => showProgress(verb, 1));
  using _ = exitOnSignal(node, {
    async before() {
      abort.abort(new Error(ifInterrupted));
      await running.catch(() => {});
      // An error would be printed with its stack.
      throw "Interrupted.";
    },
  });
  const summary = await running;
  for (const warning of summary.warnings ?? []) {
    console.error(printable(`Warning: ${warning}`));
  }
  return summary;
}

function printFeatures(
  { features }: BackupSummary,
  print: (line: string) => void = console.log,
): void {
  printTable(
    ["feature", "keys"],
    features.map(({ name, keys }) => [name, String(keys)]),
    print,
  );
  if (features.some(({ name }) => name.endsWith("/jobs"))) {
    print("A queue is one key, with all its jobs.");
  }
}
