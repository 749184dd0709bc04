/** Finds and ends the child processes of a test file, however it has started them. */
import { ChildProcess, spawnSync } from "node:child_process";
import process from "node:process";

/** The running child processes of this module's isolate. Other test files share its process. */
export class Children {
  /** The id of each child, with a function that waits for its exit after a kill. */
  readonly #running = new Map<number, () => Promise<unknown>>();

  /** The ids of the children that run now. */
  get pids(): ReadonlySet<number> {
    return new Set(this.#running.keys());
  }

  /** Records all children that `Deno.Command` and `node:child_process` start from now on. */
  track(): void {
    const running = this.#running;
    const { Command } = Deno;
    const tracked = (child: Deno.ChildProcess): Deno.ChildProcess => {
      const forget = (): boolean => running.delete(child.pid);
      const exited = child.status.then(forget, forget);
      running.set(child.pid, () => {
        child.ref();
        return exited;
      });
      return child;
    };
    class TrackedCommand extends Command {
      readonly #piped: Deno.Command;

      constructor(program: string | URL, options: Deno.CommandOptions = {}) {
        super(program, options);
        this.#piped = new Command(program, {
          stdin: "null",
          stdout: "piped",
          stderr: "piped",
          ...options,
        });
      }

      override spawn(): Deno.ChildProcess {
        return tracked(super.spawn());
      }

      // The original does not reveal its process.
      override output(): Promise<Deno.CommandOutput> {
        return tracked(this.#piped.spawn()).output();
      }
    }
    Object.defineProperty(Deno, "Command", { value: TrackedCommand });

    const spawn = Reflect.get(ChildProcess.prototype, "spawn");
    Object.assign(ChildProcess.prototype, {
      spawn(this: ChildProcess, ...args: unknown[]): unknown {
        const result = Reflect.apply(spawn, this, args);
        const { pid } = this;
        if (pid !== undefined) {
          running.set(pid, () => {
            this.ref();
            // `close` waits for the pipes, which a daemon that the child has started may keep open.
            for (const pipe of this.stdio) pipe?.destroy();
            return new Promise((resolve) => this.once("close", resolve));
          });
          this.once("exit", () => running.delete(pid));
        }
        return result;
      },
    });
  }

  /**
   * Kills the children and their descendants synchronously, except for those in `spared`. Resolves when the
   * children have exited: the sanitizers fail a test during which the child of another test exits.
   */
  async kill(spared: ReadonlySet<number> = new Set()): Promise<void> {
    const doomed = this.pids.difference(spared);
    if (doomed.size === 0) return;
    const all = processes();
    // The loop also visits the ids that it adds.
    for (const parent of doomed) {
      for (const [pid, of] of all) if (of === parent) doomed.add(pid);
    }
    const exits: unknown[] = [];
    for (const pid of doomed) {
      const exit = this.#running.get(pid);
      this.#running.delete(pid);
      try {
        process.kill(pid, "SIGKILL");
        exits.push(exit?.());
      } catch {
        // The process has exited.
      }
    }
    await Promise.all(exits);
  }
}

/** Returns the id of each process with that of its parent. Without `ps`, it returns none. */
function processes(): (readonly [pid: number, parent: number])[] {
  const { stdout } = spawnSync("ps", ["-A", "-o", "pid=,ppid="], {
    encoding: "utf8",
    timeout: 30_000,
  });
  return Array.from(
    (stdout ?? "").matchAll(/(\d+) +(\d+)/g),
    ([, pid, parent]) => [Number(pid), Number(parent)],
  );
}
