/** Starts `backlog_program.ts`, and the command line, with the packages of a checkout. */
import { ROOT } from "../../tools/members.ts";
import { CommandProcess } from "./command_process.ts";
import type { Json } from "./json.ts";

const PROGRAM = new URL("./backlog_program.ts", import.meta.url).pathname;

function denoOf(root: URL): string[] {
  const config = new URL("deno.json", root).pathname;
  return [
    Deno.execPath(),
    "run",
    "-A",
    "--no-check",
    "--v8-flags=--expose-gc",
    "--config",
    config,
  ];
}

/** A process of `backlog_program.ts`. */
export class BacklogServer extends CommandProcess {
  /** `place` is the URL of PostgreSQL, or the path of a file. */
  constructor(place: string, root: URL = ROOT, maxJobs?: number) {
    super([...denoOf(root), PROGRAM, place, ...maxJobs ? [`${maxJobs}`] : []]);
  }

  /** Sends a command, and resolves to its result. */
  async ask(verb: string, count = 0): Promise<Json> {
    return (await this.command(verb, count)).value ?? null;
  }

  /** Resolves to the command line of `devts` for this server. */
  async commandLine(
    args: readonly string[],
    root: URL = ROOT,
  ): Promise<string[]> {
    const cli = new URL("devts/cli/mod.ts", root).pathname;
    const join = ["--join", String(await this.ask("address"))];
    return [...denoOf(root), cli, ...args, ...join, "--cluster", "shop"];
  }

  /** Runs `devts`. Rejects with its errors if it fails. */
  async devts(args: readonly string[], root: URL = ROOT): Promise<void> {
    const [program = "", ...rest] = await this.commandLine(args, root);
    const { success, stderr } = await new Deno.Command(program, { args: rest })
      .output();
    if (!success) throw new Error(new TextDecoder().decode(stderr));
  }

  /** Lets the server drain, and waits until it has exited. */
  async stop(): Promise<void> {
    this.signal("SIGTERM");
    await this.exited;
  }
}
