// deno-lint-ignore-file no-console -- it answers on stdout

/** Lets a test call the features of a program in another process. `_feature_process.ts` is the side of the test. */
import process from "node:process";
import { createInterface } from "node:readline";

/** Answers commands such as `mails.add` until the input ends. An iterable result becomes an array. */
export async function answerCommands(
  features: Readonly<Record<string, object>>,
): Promise<void> {
  async function call(
    verb: string,
    args: readonly unknown[],
  ): Promise<unknown> {
    const [feature = "", method = ""] = verb.split(".");
    const target = features[feature] ?? {};
    const result: unknown = await Reflect.get(target, method).apply(
      target,
      args,
    );
    return isIterable(result) ? await Array.fromAsync(result) : result;
  }
  for await (const line of createInterface(process.stdin)) {
    const { id, verb, args } = JSON.parse(line);
    call(verb, args).then(
      (value = null) => console.log(JSON.stringify({ id, value })),
      (error) => console.log(JSON.stringify({ id, error: String(error) })),
    );
  }
}

function isIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === "object" && value !== null &&
    Symbol.asyncIterator in value;
}
