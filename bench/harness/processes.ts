/** Reads the CPU time and memory of processes from `/proc`. */

/** Returns the CPU time of a process in ms, in steps of 10 ms. */
export function cpuOf(pid: number): number {
  return parseCpu(Deno.readTextFileSync(`/proc/${pid}/stat`));
}

/** Returns the resident memory of a process, in MiB. */
export function residentOf(pid: number): number {
  return parseResident(Deno.readTextFileSync(`/proc/${pid}/status`));
}

/** Returns how often the main thread of a process has slept, and so how often it has woken up. */
export function wakeUpsOf(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/^voluntary_ctxt_switches:\s+(\d+)$/m.exec(status)?.[1]);
}

/**
 * Measures the CPU time of all other programs and of the host: everything except this
 * process and its children.
 */
export class Others {
  readonly #start = performance.now();
  readonly #before = cpuOfOthers();

  /** Average number of processors that they have used since the start; 0.5 is half of one. */
  get share(): number {
    return (cpuOfOthers() - this.#before) / (performance.now() - this.#start);
  }
}

function cpuOfOthers(): number {
  const all = parseCpuOfAll(Deno.readTextFileSync("/proc/stat"));
  return all - cpuOfTree(Deno.pid);
}

/** Returns the CPU time of a process and its descendants in ms, including those that have ended. */
export function cpuOfTree(root: number): number {
  const times = new Map<number, { readonly parent: number; cpu: number }>();
  for (const { name } of Deno.readDirSync("/proc")) {
    if (!/^\d+$/.test(name)) continue;
    try {
      const stat = Deno.readTextFileSync(`/proc/${name}/stat`);
      times.set(Number(name), parseFamily(stat));
    } catch {
      // The process has ended.
    }
  }
  let sum = 0;
  for (const [pid, { cpu }] of times) {
    let at: number | undefined = pid;
    while (at !== undefined && at !== root) at = times.get(at)?.parent;
    if (at === root) sum += cpu;
  }
  return sum;
}

/**
 * Parses `/proc/PID/stat`: returns the parent, and the CPU time with that of ended
 * children, in ms.
 */
export function parseFamily(
  stat: string,
): { readonly parent: number; readonly cpu: number } {
  const fields = fieldsOf(stat);
  const times = fields.slice(11, 15).map(Number);
  return {
    parent: Number(fields[1]),
    cpu: 10 * times.reduce((sum, time) => sum + time, 0),
  };
}

/** Parses `/proc/stat`: returns the sum of user, nice, system and stolen time, in ms. */
export function parseCpuOfAll(stat: string): number {
  const [, line = ""] = /^cpu +(.*)$/m.exec(stat) ?? [];
  const fields = line.split(" ");
  const times = [0, 1, 2, 7].map((at) => Number(fields[at]));
  return 10 * times.reduce((sum, time) => sum + time, 0);
}

/** Parses `/proc/PID/stat`: returns the sum of user and system time, in ms. */
export function parseCpu(stat: string): number {
  const [user, system] = fieldsOf(stat).slice(11, 13);
  return 10 * (Number(user) + Number(system));
}

/**
 * Returns the fields after the name, which is in parentheses and may itself contain blanks
 * and parentheses.
 */
function fieldsOf(stat: string): string[] {
  return stat.slice(stat.lastIndexOf(") ") + 2).split(" ");
}

/** Parses `/proc/PID/status`: returns `VmRSS`, in MiB. */
export function parseResident(status: string): number {
  const [, kibibytes] = /^VmRSS:\s+(\d+) kB$/m.exec(status) ?? [];
  return Number(kibibytes) / 1_024;
}
