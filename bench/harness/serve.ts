/** Answers the commands of the benchmark in a measured process. The other end is `child.ts`. */
import { cpuOf } from "./processes.ts";
import type { Logger } from "@devts/devts";
import { type Named, Values } from "./values.ts";

/** Handles a command of a program. */
export type Command = (args: Values) => Named | Promise<Named>;

/** Logs only errors, and to stderr: stdout is for answers. */
export const quiet: Logger = {
  debug: () => {},
  info: () => {},
  // deno-lint-ignore no-console -- prints errors
  warn: (message) => console.error(message),
  // deno-lint-ignore no-console -- prints errors
  error: (message) => console.error(message),
};

/** A logger without output. */
export const silent: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
};

/** Answers commands until stdin ends. Each is a line of JSON on stdin. */
export async function serve(
  commands: Readonly<Record<string, Command>>,
): Promise<void> {
  let unread = "";
  for await (
    const part of Deno.stdin.readable.pipeThrough(new TextDecoderStream())
  ) {
    const lines = (unread + part).split("\n");
    unread = lines.pop() ?? "";
    for (const line of lines) {
      const reply = await answer(commands, line);
      // deno-lint-ignore no-console -- the answer
      console.log(JSON.stringify(reply));
    }
  }
}

/** Waits until a condition holds; resolves to false after `limit` ms. */
export async function until(
  condition: () => boolean,
  limit: number,
): Promise<boolean> {
  const end = performance.now() + limit;
  while (!condition()) {
    if (performance.now() >= end) return false;
    await pause(10);
  }
  return true;
}

/** Resolves after this time in ms. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Returns the time in ms, on a clock that all processes of the machine share. */
export function now(): number {
  return performance.timeOrigin + performance.now();
}

/** Returns the CPU time of this process in ms, in steps of 10 ms. */
export function cpuTime(): number {
  return cpuOf(Deno.pid);
}

/** Collects garbage and returns its memory to the system. Needs `--v8-flags=--expose-gc`. */
export function collectGarbage(): void {
  const collect: unknown = Reflect.get(globalThis, "gc");
  if (typeof collect !== "function") return;
  collect({ type: "major", execution: "sync", flavor: "last-resort" });
}

/** Runs a command, a line of JSON. If it fails, the answer has an `error`. */
export async function answer(
  commands: Readonly<Record<string, Command>>,
  line: string,
): Promise<Named> {
  try {
    const order = new Values("A command", JSON.parse(line));
    const verb = order.text("verb");
    const command = commands[verb];
    if (command === undefined) {
      throw new TypeError(`There is no command "${verb}"`);
    }
    return await command(order.values("args"));
  } catch (error) {
    return { error: String(error) };
  }
}
