/** Starts a program that uses `feature_commands.ts`, with the packages of a checkout. */
import { assert } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { CommandProcess } from "./command_process.ts";
import type { Json } from "./json.ts";

/** A process of such a program. */
export class FeatureProcess extends CommandProcess {
  constructor(root: URL, program: URL, ...args: string[]) {
    const config = new URL("deno.json", root).pathname;
    super([
      ...[Deno.execPath(), "run", "-A", "--no-check", "--config", config],
      ...[program.pathname, ...args],
    ]);
  }

  /** Calls a method such as `mails.add`, and resolves to its result. */
  async ask(verb: string, ...args: Json[]): Promise<Json> {
    return (await this.command(verb, args)).value ?? null;
  }

  /** Resolves to a field of each item of a result. */
  async each(field: string, verb: string, ...args: Json[]): Promise<unknown[]> {
    const items = await this.ask(verb, ...args);
    assert(Array.isArray(items));
    return items.map((item) => propertiesOf(item)[field]);
  }
}
