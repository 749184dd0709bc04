import process from "node:process";
import { setTimeout } from "node:timers";
import {
  type Arguments,
  helpOf,
  readArguments,
  type Usage,
  UsageError,
} from "./arguments.ts";

/**
 * Runs a program: prints its help, or calls `main` with its arguments. Exits with status 2
 * if the arguments are invalid, and with status 1 if `main` fails.
 */
export async function run(
  usage: Usage,
  main: (args: Arguments) => Promise<void>,
): Promise<never> {
  try {
    const args = readArguments(usage, process.argv.slice(2));
    if (args.flags.has("help")) console.log(helpOf(usage));
    else await main(args);
  } catch (error) {
    console.error(`error: ${error instanceof Error ? error.message : error}`);
    if (!(error instanceof UsageError)) process.exit(1);
    console.error("       --help shows how to use it");
    process.exit(2);
  }
  // A pending read from the terminal would keep the process alive.
  process.exit(0);
}

/** Time within which a second signal counts as the same request, in ms. */
const SAME_REQUEST = 1_000;

/**
 * Resolves on Ctrl-C or SIGTERM, so that the caller can leave the cluster. A second signal
 * ends the process at once. It is ignored within the first second, because one Ctrl-C can
 * arrive twice: from the terminal and from `deno task`.
 */
export function interrupted(): Promise<void> {
  const signals = ["SIGINT", "SIGTERM"] as const;
  const { promise, resolve } = Promise.withResolvers<void>();
  let isStopping = false;
  function stop(): void {
    if (isStopping) return;
    isStopping = true;
    resolve();
    const timer = setTimeout(() => {
      for (const signal of signals) process.off(signal, stop);
    }, SAME_REQUEST);
    timer.unref();
  }
  for (const signal of signals) process.on(signal, stop);
  return promise;
}
