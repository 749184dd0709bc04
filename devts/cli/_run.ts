// deno-lint-ignore-file no-console -- catches what commands print

/** Runs command lines in the process of a test. Contains no tests. */
import { AsyncLocalStorage } from "node:async_hooks";
import process from "node:process";
import { main } from "./mod.ts";

/** Exit code and output of a command. */
export interface Result {
  readonly code: number;
  readonly out: string;
  readonly errors: string;
}

/** The output of the command that prints, as several may run at the same time. */
const printing = new AsyncLocalStorage<{ out: string; errors: string }>();
for (const [method, stream] of [["log", "out"], ["error", "errors"]] as const) {
  const print = console[method];
  console[method] = (...values) => {
    const output = printing.getStore();
    if (output === undefined) print(...values);
    else output[stream] += `${values.join(" ")}\n`;
  };
}

const write = process.stdout.write.bind(process.stdout);
Object.assign(process.stdout, {
  write(text: string): boolean {
    const output = printing.getStore();
    if (output === undefined) return write(text);
    output.out += text;
    return true;
  },
});

/** Runs a command line. */
export async function run(...args: readonly string[]): Promise<Result> {
  const output = { out: "", errors: "" };
  const code = await printing.run(output, () => main(args));
  return { code, ...output };
}
