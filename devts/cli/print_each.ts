/** Prints a stream of lines for the commands that keep running, such as `tail`. */
import process from "node:process";
import { printable } from "@devts/node/internal";
import type { Session } from "./cluster_session.ts";
import { jsonOf } from "./output.ts";

/** Prints `fields` for scripts, or `text` for people. Returns false once no further line is wanted. */
type Print = (fields: object, text: string) => boolean;

/** Prints lines until there are `--count`, the pipe or the node closes, or `start` rejects. */
export async function printEach(
  { node, number, isJson }: Session,
  start: (print: Print) => void | Promise<void>,
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let left = number("count", Infinity);
  const end = (): void => {
    left = 0;
    resolve();
  };
  const { stdout } = process; // `console` ignores that a pipe has been closed
  stdout.on("error", end);
  start((fields, text) => {
    if (left-- <= 0) return false;
    stdout.write(`${isJson ? jsonOf(fields) : printable(text)}\n`);
    if (left <= 0) resolve();
    return left > 0;
  })?.catch(reject);
  await Promise.race([promise, node.closed]);
}
