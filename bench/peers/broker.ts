import { newFolder } from "../harness/folder.ts";
import { freePort } from "../../tools/runner/_ports.ts";

/** Options of {@linkcode startBroker}. */
interface BrokerOptions {
  /** Path of the server. */
  readonly command: string;
  /** Arguments of the server. */
  readonly args: readonly string[];
  /** The stream to which it logs. */
  readonly log: "stdout" | "stderr";
  /** Matches the log line that the server prints when it accepts connections. */
  readonly ready: RegExp;
}

/** A running server. */
export interface Broker {
  /** Id of its process. */
  readonly pid: number;
  /** The match of that log line, with its groups. */
  readonly ready: RegExpExecArray;
}

/**
 * Starts the server of a system. It ends with the stack.
 *
 * @throws {Error} If the server ends before it is ready. The message contains its log.
 */
export async function startBroker(
  processes: AsyncDisposableStack,
  { command, args, log, ready }: BrokerOptions,
): Promise<Broker> {
  const process = new Deno.Command(command, {
    args: [...args],
    stdin: "null",
    stdout: log === "stdout" ? "piped" : "null",
    stderr: log === "stderr" ? "piped" : "null",
  }).spawn();
  const lines = process[log].pipeThrough(new TextDecoderStream()).getReader();
  processes.defer(async () => {
    kill(process);
    await process.status;
    await lines.cancel();
  });
  let text = "";
  for (;;) {
    const { value } = await lines.read();
    if (value === undefined) {
      throw new Error(`Cannot start ${command}: it ended, saying: ${text}`);
    }
    text += value;
    const match = ready.exec(text);
    if (match === null) continue;
    drain(lines).catch(() => {});
    return { pid: process.pid, ready: match };
  }
}

/**
 * Starts a Redis server on a free port. It ends with the stack.
 *
 * @param command Path of the server.
 * @param isDurable `true` to sync each write to the disk before its answer.
 */
export async function startRedisServer(
  processes: AsyncDisposableStack,
  command: string,
  isDurable: boolean,
  ...args: readonly string[]
): Promise<{ readonly port: number; readonly pid: number }> {
  const port = freePort();
  const { pid } = await startBroker(processes, {
    command,
    args: [
      ...["--bind", "127.0.0.1", "--port", `${port}`],
      ...["--dir", await newFolder(processes), "--save", ""],
      ...["--appendonly", isDurable ? "yes" : "no", "--appendfsync", "always"],
      ...args,
    ],
    log: "stdout",
    ready: /Ready to accept connections/,
  });
  return { port, pid };
}

function kill(process: Deno.ChildProcess): void {
  try {
    process.kill("SIGKILL");
  } catch {
    // The process has ended.
  }
}

/** Keeps reading the log, because the server would block on a full pipe. */
async function drain(
  lines: ReadableStreamDefaultReader<string>,
): Promise<void> {
  while (!(await lines.read()).done);
}
