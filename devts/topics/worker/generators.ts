/** A call of a generator function runs none of its body, so its return must not acknowledge a message. */

const ADVICE = "whose body would never run; use a function without `*`";
const FUNCTIONS = /^(Async)?GeneratorFunction$/;
const GENERATORS = /^(Async)?Generator$/;

/** @throws {TypeError} If a handler is a generator function. `what` starts the message. */
export function checkHandler(what: string, handler: object): void {
  if (!hasTag(handler, FUNCTIONS)) return;
  throw new TypeError(`${what}the handler is a generator function, ${ADVICE}`);
}

/** @throws {TypeError} If a handler has returned a generator, as a wrapper around such a function does. */
export function checkResult(result: unknown): void {
  if (typeof result !== "object" || result === null) return;
  if (!hasTag(result, GENERATORS)) return;
  throw new TypeError(`the handler has returned a generator, ${ADVICE}`);
}

function hasTag(value: object, tags: RegExp): boolean {
  const tag: unknown = Reflect.get(value, Symbol.toStringTag);
  return typeof tag === "string" && tags.test(tag);
}
