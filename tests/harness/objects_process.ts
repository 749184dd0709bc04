/**
 * Nodes with objects in processes of their own, for tests that stop, kill or restart them.
 *
 * @module
 */

import { ROOT } from "../../tools/members.ts";
import { CommandProcess } from "./command_process.ts";
import type { Json } from "./json.ts";

const PROGRAM = new URL("./objects_program.ts", import.meta.url);

/** Settings of the node of a process. */
export interface ObjectsSettings {
  readonly id: string;
  readonly voters: readonly string[];
  /** File for its copies and votes. Without one, it only calls. */
  readonly file?: string;
  readonly insecure?: boolean;
  /** Time limit of its calls, in ms. */
  readonly timeout?: number;
}

/** A node with objects in its own process. It carries out commands concurrently. */
export class ObjectsProcess extends CommandProcess {
  /**
   * Starts a process.
   *
   * @param through A command that runs it, such as `ip netns exec NAME`.
   */
  constructor(
    settings: ObjectsSettings,
    through: readonly string[] = [],
  ) {
    super([
      ...through,
      ...[Deno.execPath(), "run", "-A", "--no-check", "--no-prompt"],
      ...["--config", new URL("deno.json", ROOT).pathname],
      ...[PROGRAM.pathname, JSON.stringify(settings)],
    ]);
  }

  /**
   * Gives the node a command of `objects_program.ts`, and resolves to its result.
   *
   * @throws {Error} If the command fails, or the process ends first.
   */
  async order(verb: string, ...args: readonly Json[]): Promise<Json> {
    return (await this.command(verb, args)).value ?? null;
  }
}
