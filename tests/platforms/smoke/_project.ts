/** The folder of a user's application, and the programs that run in it. */
import { assert } from "@std/assert";
import { dirname, join } from "node:path";
import { Networks } from "../../harness/networks.ts";
import { Program } from "./_program.ts";

/** The commands of a project, each without its arguments. */
export interface Commands {
  /** Runs a file. */
  readonly run: readonly string[];
  /** Runs the command line of devts. */
  readonly devts: readonly string[];
}

/** A temporary project, with a space and an umlaut in its path. Disposing removes it. */
export class Project implements AsyncDisposable {
  /** What ends with the project, before its folder is removed. */
  readonly resources: AsyncDisposableStack = new AsyncDisposableStack();
  readonly folder: string = Deno.makeTempDirSync({ prefix: "Zoë s shop " });
  /** Further variables of its programs. */
  readonly env: Record<string, string> = { NO_COLOR: "1", DATABASE_URL: "" };
  /** The command that runs another one in the network of the project. */
  #through: readonly string[] = [];

  /**
   * Makes sure that later programs meet no other server on the default port: a restore would overwrite its
   * data. On Linux they get a network of their own, which needs root.
   */
  async isolate(): Promise<void> {
    if (Deno.build.os === "linux") {
      const networks = await Networks.make([{ name: "a", networks: ["lan"] }]);
      this.#through = this.resources.use(networks).on("a");
      return;
    }
    using other = await Deno.connect({ hostname: "127.0.0.1", port: 7946 })
      .catch(() => null);
    assert(
      other === null,
      "Cannot run the smoke test: stop the server on port 7946",
    );
  }

  /** Writes a file, and creates its folders. */
  async write(path: string, contents: string | Uint8Array): Promise<void> {
    const file = join(this.folder, path);
    await Deno.mkdir(dirname(file), { recursive: true });
    if (typeof contents === "string") await Deno.writeTextFile(file, contents);
    else await Deno.writeFile(file, contents);
  }

  /** Starts a program in the folder. */
  start(command: readonly string[], input?: Uint8Array): Program {
    const { folder: cwd, env } = this;
    return this.resources.use(
      new Program([...this.#through, ...command], { cwd, env, input }),
    );
  }

  /** Runs a program that must succeed, and resolves to its output. */
  async run(...command: readonly string[]): Promise<string> {
    return String(await this.start(command).exits());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resources.disposeAsync();
    await Deno.remove(this.folder, { recursive: true });
  }
}
