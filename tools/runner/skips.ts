/** Says which tests a run has skipped, and what they need. A skipped test that nobody notices proves nothing. */
import { LEFT_OUT } from "./_depth.ts";

/** A test that did not run. */
export interface Skip {
  /** Path of its file, from the root of the checkout. */
  readonly file: string;
  readonly name: string;
}

/** The programs that a machine offers to tests. */
export interface Machine {
  /** The Debian packages that tests need, and that are not installed. */
  readonly missing: readonly string[];
  /** `true` if `RUNTIMES` names Node.js or Bun. */
  readonly hasRuntimes: boolean;
}

/** Matches the reasons in the names of tests that a machine cannot run. Conformance suites give other reasons. */
const LACKS = /no nats-server|no Chromium|cannot create network namespaces/;

/** The skips that CI has, too, each with the end of the line that counts them. */
const EXPECTED: Readonly<
  Record<string, (skip: Skip, machine: Machine) => boolean>
> = {
  "that only DEPTH=long runs": ({ name }) => name.endsWith(LEFT_OUT),
  "that do not apply to their subject or to this runtime": ({ file, name }) =>
    name.includes("skipped: ") && !LACKS.test(name) ||
    /^transport\/(?:node_descriptors|tls_way)_test/.test(file) ||
    name === "old servers are refused for streams with replicas",
  "of JetStream's replicas: install nats-server 2.11 or later, which is newer than Debian's":
    ({ name }) => name.includes("no nats-server 2.11"),
  "in Node.js and Bun: CONTRIBUTING.md says how to run them": (
    { file },
    { hasRuntimes },
  ) => file.endsWith("runtimes_test.ts") && !hasRuntimes,
};

/** The Debian packages that tests need, with a program of each. */
const PACKAGES: Readonly<Record<string, string>> = {
  "chromium": "chromium",
  "gcc": "cc",
  "git": "git",
  "iproute2": "ip",
  "nats-server": "nats-server",
  "nginx": "nginx",
  "openssl": "openssl",
  "pgbouncer": "pgbouncer",
  "postgresql": "pg_ctlcluster",
  "prometheus": "promtool",
  "python3": "python3",
};

/** Returns what this machine offers. */
export function thisMachine(): Machine {
  const folders = [...Deno.env.get("PATH")?.split(":") ?? [], "/usr/sbin"];
  const isInstalled = (program: string): boolean =>
    folders.some((folder) => {
      try {
        return Deno.statSync(`${folder}/${program}`).isFile;
      } catch {
        return false;
      }
    });
  return {
    missing: Object.entries(Deno.build.os === "linux" ? PACKAGES : {})
      .filter(([, program]) => !isInstalled(program)).map(([name]) => name),
    hasRuntimes: Boolean(Deno.env.get("RUNTIMES")),
  };
}

/** Returns the lines that end a run, and the skips that a machine with all programs must not have. */
export function reportSkips(
  skips: readonly Skip[],
  machine: Machine,
): { readonly lines: string[]; readonly unexpected: readonly Skip[] } {
  const { missing } = machine;
  const lines = skips.length === 0 ? ["Skipped no test."] : [];
  let unexpected = skips;
  for (const [why, applies] of Object.entries(EXPECTED)) {
    const own = unexpected.filter((skip) => applies(skip, machine));
    if (own.length > 0) lines.push(`Skipped ${testsIn(own)} ${why}.`);
    unexpected = unexpected.filter((skip) => !own.includes(skip));
  }
  if (unexpected.length === 0) return { lines, unexpected };
  lines.push(`Skipped ${testsIn(unexpected)} that this machine cannot run:`);
  for (const [file, own] of Map.groupBy(unexpected, (skip) => skip.file)) {
    const more = own.length > 1 ? `, and ${own.length - 1} more` : "";
    lines.push(`  ${file}: ${own[0]?.name}${more}`);
  }
  if (missing.length > 0) {
    lines.push(
      `To install what is missing: apt-get install ${missing.join(" ")}`,
    );
  }
  if (unexpected.some(({ file }) => file.startsWith("tests/"))) {
    lines.push(
      "Tests of released versions need the whole git history, and those of several hosts need root on Linux.",
    );
  }
  return { lines, unexpected };
}

function testsIn({ length }: readonly Skip[]): string {
  return length === 1 ? "1 test" : `${length} tests`;
}
