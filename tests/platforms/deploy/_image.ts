/**
 * Builds and runs the result of a Dockerfile with bubblewrap, as no Docker engine is needed for that. The base image
 * is replaced by the `/usr` and `/etc` of this machine, and by the runtime that it names.
 */
import { assert, assertMatch } from "@std/assert";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { ROOT } from "../../../tools/members.ts";
import { type Command, execute, variableOf } from "../_daemons.ts";

export type Runtime = "node" | "deno" | "bun";

const TARBALL = variableOf("deploy", "TARBALL");
const PROGRAMS: Readonly<Record<Runtime, string>> = {
  node: variableOf("deploy", "NODE_PROGRAM"),
  deno: Deno.execPath(),
  bun: variableOf("deploy", "BUN_PROGRAM"),
};
/** Matches each base image, and captures the version of its runtime. */
const BASES: Readonly<Record<Runtime, RegExp>> = {
  node: /^node:(\d+)-slim$/,
  deno: /^denoland\/deno:([\d.]+)$/,
  bun: /^oven\/bun:(\d+)$/,
};
/** Installs devts from `vendor/`, as the tutorial does. */
const INSTALLS: Readonly<Record<Runtime, string>> = {
  node: `cp "$TARBALL" vendor/devts.tgz
    npm init -y && npm pkg set type=module && npm install ./vendor/devts.tgz pg@8.23.1`,
  deno: `mkdir vendor/devts
    git -C "$CHECKOUT" ls-files -z | tar -C "$CHECKOUT" --null -cT - | tar -xC vendor/devts
    deno link vendor/devts && deno install --entrypoint server.ts`,
  bun: `cp "$TARBALL" vendor/devts.tgz
    bun add ./vendor/devts.tgz pg@8.23.1`,
};
/** Matches the variables with which the steps of a build reach the registry. */
const FOR_BUILDS =
  /^(?:npm_config_registry|node_extra_ca_certs|deno_cert|ssl_cert_\w+|\w+_proxy)$/i;

/** How an orchestrator runs an image. */
export interface RunOptions {
  readonly env: Readonly<Record<string, string>>;
  /** Replaces the `USER` of the image. */
  readonly user?: string | undefined;
  /** Files of this machine by their paths in the container. Only these are writable. */
  readonly mounts: Readonly<Record<string, string>>;
}

/** A file system and its command. Disposing removes it. */
export class Image implements AsyncDisposable {
  readonly #runtime: Runtime;
  readonly #folder = Deno.makeTempDirSync();
  readonly #root = `${this.#folder}/root`;
  readonly #project = `${this.#folder}/project`;
  #workdir = "/";
  #user = "0:0";
  #command: Command = [];

  private constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Makes a project with a `server.ts`, and follows the Dockerfile of a runtime. */
  static async build(runtime: Runtime, server: string): Promise<Image> {
    await using stack = new AsyncDisposableStack();
    const image = stack.use(new Image(runtime));
    await image.#makeProject(server);
    const file = new URL(`examples/deploy/${runtime}.Dockerfile`, ROOT);
    const text = (await Deno.readTextFile(file))
      .replace("# COPY vendor", "COPY vendor");
    for (const line of text.split("\n")) {
      if (line !== "" && !line.startsWith("#")) await image.#follow(line);
    }
    stack.move();
    return image;
  }

  /** Copies a folder of the image with its owner, as Docker does into a new volume. */
  async copy(path: string, to: string): Promise<void> {
    await execute(["cp", "-a", this.#root + path, to]);
  }

  /** Returns the command that runs the image as PID 1, on a read-only file system. */
  command({ env, user = this.#user, mounts }: RunOptions): Command {
    const [uid = "", gid = ""] = user.split(":");
    return [
      ...this.#sandbox("--ro-bind", env),
      ...Object.entries(mounts).flatMap(([to, from]) => ["--bind", from, to]),
      ...["--as-pid-1", "setpriv", "--reuid", uid, "--regid", gid],
      ...["--clear-groups", "--no-new-privs"],
      ...this.#command,
    ];
  }

  [Symbol.asyncDispose](): Promise<void> {
    return Deno.remove(this.#folder, { recursive: true });
  }

  async #makeProject(server: string): Promise<void> {
    await Deno.mkdir(`${this.#project}/vendor`, { recursive: true });
    await Deno.writeTextFile(`${this.#project}/server.ts`, server);
    const PATH = `${dirname(PROGRAMS[this.#runtime])}:${Deno.env.get("PATH")}`;
    await execute(["bash", "-euo", "pipefail", "-c", INSTALLS[this.#runtime]], {
      cwd: this.#project,
      env: { PATH, TARBALL, CHECKOUT: fileURLToPath(ROOT) },
    });
  }

  async #follow(line: string): Promise<void> {
    const [instruction, ...words] = line.split(" ");
    const rest = words.join(" ");
    switch (instruction) {
      case "FROM":
        return await this.#from(rest);
      case "WORKDIR":
        this.#workdir = rest;
        return await Deno.mkdir(this.#root + rest);
      case "COPY": {
        const to = `${this.#root}${this.#workdir}/${words.at(-1)}`;
        const copy = ["cp", "-R", ...words.slice(0, -1), to];
        return void await execute(copy, { cwd: this.#project });
      }
      case "RUN":
        return void await this.#run(rest);
      case "USER":
        this.#user = rest;
        return;
      case "CMD":
        this.#command = z.array(z.string()).parse(JSON.parse(rest));
        return;
      default:
        throw new Error(`Cannot follow "${line}": add its instruction here`);
    }
  }

  async #from(base: string): Promise<void> {
    const [, version] = BASES[this.#runtime].exec(base) ?? [];
    assert(version, `The image ${base} is unknown`);
    await execute(["mkdir", "-p", `${this.#root}/root`]);
    await execute(["mkdir", "-m", "1777", `${this.#root}/tmp`]);
    for (const name of ["bin", "lib", "lib64", "sbin"]) {
      await Deno.symlink(`usr/${name}`, `${this.#root}/${name}`);
    }
    assertMatch(
      await this.#run(`${this.#runtime} --version`),
      new RegExp(`^(?:v|deno )?${version}\\b`),
    );
  }

  #run(script: string): Promise<string> {
    const passed = Object.entries(Deno.env.toObject())
      .filter(([name]) => FOR_BUILDS.test(name));
    const env = { ...Object.fromEntries(passed), HOME: "/root" };
    return execute([...this.#sandbox("--bind", env), "sh", "-c", script]);
  }

  #sandbox(bind: string, env: RunOptions["env"]): Command {
    const program = PROGRAMS[this.#runtime];
    // Node.js needs the libraries beside its `bin`.
    const runtime = this.#runtime === "node"
      ? [dirname(dirname(program)), "/opt"]
      : [program, `/opt/bin/${this.#runtime}`];
    const variables = {
      PATH: "/opt/bin:/usr/bin",
      HOME: "/",
      ...this.#runtime === "deno" && { DENO_DIR: "/deno-dir" },
      ...env,
    };
    return [
      ...["bwrap", bind, this.#root, "/", "--ro-bind", ...runtime],
      ...["--ro-bind", "/usr", "/usr", "--ro-bind", "/etc", "/etc"],
      ...["--dev", "/dev", "--proc", "/proc", "--unshare-pid", "--clearenv"],
      ...Object.entries(variables).flatMap((pair) => ["--setenv", ...pair]),
      ...["--chdir", this.#workdir],
    ];
  }
}
