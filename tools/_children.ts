/** Finds and ends the child processes of a test file, however it has started them. */
import { ChildProcess, spawnSync } from "node:child_process";
import process from "node:process";

/** The running child processes of this module's isolate. Other test files share its process. */
export class Children {
  readonly #pids = new Set<number>();

  /** The ids of the children that run now. */
  get pids(): ReadonlySet<number> {
    return new Set(this.#pids);
  }

  /** Records all children that `Deno.Command` and `node:child_process` start from now on. */
  track(): void {
    const pids = this.#pids;
    const { Command } = Deno;
    const tracked = (child: Deno.ChildProcess): Deno.ChildProcess => {
      const forget = (): boolean => pids.delete(child.pid);
      pids.add(child.pid);
      child.status.then(forget, forget);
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
          pids.add(pid);
          this.once("exit", () => pids.delete(pid));
        }
        return result;
      },
    });
  }

  /** Kills the children and their descendants, except for those in `spared`. */
  kill(spared: ReadonlySet<number> = new Set()): void {
    const doomed = this.#pids.difference(spared);
    if (doomed.size === 0) return;
    const all = processes();
    // The loop also visits the ids that it adds.
    for (const parent of doomed) {
      for (const [pid, of] of all) if (of === parent) doomed.add(pid);
    }
    for (const pid of doomed) {
      this.#pids.delete(pid);
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // The process has exited.
      }
    }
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
