/** Loads the module of `--layers`, so that commands can join a cluster that has replaced a layer. */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { propertiesOf, reasonOf } from "@devts/node/internal";
import type { NodeOptions } from "../compose/compose.ts";
import { hintFor } from "./arguments.ts";

/** A test of a value, and what it expects. */
type Check = readonly [test: (value: unknown) => boolean, expected: string];

const FACTORY: Check = [isFunction, "a function"];
const FACTORIES: Check = [
  (value) => Array.isArray(value) && value.every(isFunction),
  "an array of functions",
];
const BOOLEAN: Check = [(value) => typeof value === "boolean", "a boolean"];
/** The options of `createNode` that decide how nodes talk. The others would make a command a server. */
const CHECKS = {
  transport: objectWith("connect"),
  router: FACTORY,
  codec: objectWith("encode"),
  membership: FACTORY,
  protocol: objectWith("introduce"),
  plugins: FACTORIES,
  linkPlugins: FACTORIES,
  limits: [isObject, "an object"],
  plaintext: BOOLEAN,
  insecure: BOOLEAN,
} satisfies Partial<Record<keyof NodeOptions, Check>>;

/** The options that a module can pass to the node of a command. */
export type Layers = Pick<NodeOptions, keyof typeof CHECKS>;

/**
 * Imports a module, and returns its default export.
 *
 * @throws {Error} If it cannot be imported, or exports something else.
 */
export async function loadLayers(file: string): Promise<Layers> {
  const failure = (why: string): Error =>
    new Error(`Cannot use --layers "${file}": ${why}`);
  const { href } = pathToFileURL(resolve(file));
  const module: unknown = await import(href).catch((error) => {
    throw failure(reasonOf(error));
  });
  const { default: exported } = propertiesOf(module);
  const entries = isObject(exported) ? Object.entries(exported) : [];
  if (entries.length === 0) {
    throw failure(
      "it must export options of createNode, as in `export default { router: myRouter() }`",
    );
  }
  const checks = new Map<string, Check>(Object.entries(CHECKS));
  const given = entries.filter(([, value]) => value !== undefined);
  for (const [name, value] of given) {
    const [test, expected] = checks.get(name) ?? [];
    if (test === undefined) {
      const names = [...checks.keys()];
      const hint = hintFor(name, names) || `: export only ${names.join(", ")}`;
      throw failure(`commands do not take its "${name}"${hint}`);
    }
    if (!test(value)) throw failure(`its "${name}" must be ${expected}`);
  }
  return Object.fromEntries(given);
}

function objectWith(method: string): Check {
  return [
    (value) => isObject(value) && isFunction(propertiesOf(value)[method]),
    `an object with the method ${method}`,
  ];
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

function isFunction(value: unknown): boolean {
  return typeof value === "function";
}
