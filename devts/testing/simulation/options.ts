/** Checks the options of `simulateApp`. A mistake in them must not become a test that passes. */
import { checkOptionNames, propertiesOf, quoted } from "@devts/node/internal";
import type { AnyOptions, AppFault } from "./types.ts";

/** The default faults. One that is named twice is twice as likely. */
export const FAULTS: readonly AppFault[] = [
  "crash",
  "crash",
  "blackout",
  "pause",
  "partition",
  "deploy",
  "clock",
  "slow",
  "error",
];
const KINDS: readonly unknown[] = [...new Set(FAULTS), "rollback", "restore"];

type Rule = readonly [expected: string, holds: (value: unknown) => boolean];

const FUNCTION: Rule = ["a function", (value) => typeof value === "function"];
const whole = (max: number): Rule => [
  `a whole number from 1 to ${max}`,
  (value) =>
    Number.isInteger(value) && Number(value) >= 1 && Number(value) <= max,
];

const OPTIONS: Readonly<Record<keyof AnyOptions, Rule>> = {
  setup: FUNCTION,
  run: FUNCTION,
  check: FUNCTION,
  env: FUNCTION,
  next: FUNCTION,
  node: FUNCTION,
  log: FUNCTION,
  database: ["a PGlite in memory, as each run empties it", isEmptiable],
  actions: [
    "an object of functions, none of which has the name of a fault",
    (value) =>
      typeof value === "object" && value !== null &&
      Object.entries(value).every(([name, action]) =>
        typeof action === "function" && !KINDS.includes(name)
      ),
  ],
  servers: whole(100),
  seeds: whole(1e9),
  seed: whole(2 ** 32),
  timeLimit: [
    "a number of ms above 0",
    (value) => typeof value === "number" && value > 0,
  ],
  faults: [
    `an array with some of ${KINDS.join(", ")}`,
    (value) => Array.isArray(value) && value.every((x) => KINDS.includes(x)),
  ],
  moments: [
    "a regular expression",
    (value) => typeof propertiesOf(value).exec === "function",
  ],
  picture: [
    'a path that ends with ".svg"',
    (value) => typeof value === "string" && /\.svg$/i.test(value),
  ],
};

const REQUIRED = ["setup", "run", "check"];
const CANNOT = "Cannot simulate the application";

/** @throws {TypeError} If an option is unknown, is malformed, or could have no effect. */
export function checkOptions(options: unknown): asserts options is AnyOptions {
  checkOptionNames(CANNOT, options, OPTIONS);
  for (const [name, [expected, holds]] of Object.entries(OPTIONS)) {
    const value = propertiesOf(options)[name];
    if (value === undefined ? !REQUIRED.includes(name) : holds(value)) continue;
    const given = name === "database" ? "" : `, not ${quoted(value)}`;
    throw new TypeError(`${CANNOT}: \`${name}\` must be ${expected}${given}`);
  }
  const { faults, database, next } = propertiesOf(options);
  if (!Array.isArray(faults)) return;
  if (faults.includes("restore") && database) {
    throw new TypeError(`${CANNOT}: "restore" needs disks, not a \`database\``);
  }
  if (faults.includes("rollback") && !next) {
    throw new TypeError(`${CANNOT}: "rollback" needs the option \`next\``);
  }
}

function isEmptiable(database: unknown): boolean {
  const { exec, isInTransaction, dataDir, fs } = propertiesOf(database);
  const folder = propertiesOf(fs).dataDir ?? dataDir ?? "memory://";
  return typeof exec === "function" && typeof isInTransaction === "function" &&
    String(folder).startsWith("memory://");
}
