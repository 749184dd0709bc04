/** Checks of options. Programs in JavaScript may pass text in place of a number or a list. */

/** Maximum length of a text in an error message, in code units. */
const SHOWN = 80;

/**
 * Returns a wrong value for an error message, with quotes if it is text. Of a long text, it is the
 * beginning and the length.
 */
export function quoted(value: unknown): string {
  if (typeof value !== "string") return String(value);
  const { length } = value;
  return length <= SHOWN
    ? JSON.stringify(value)
    : `${JSON.stringify(`${value.slice(0, SHOWN)}…`)} (${length} characters)`;
}

/** Explains options with `voters: undefined`, and nothing in their place. */
export const UNDEFINED_VOTERS =
  "`voters` is undefined: is an environment variable missing?";

/** Returns ids for a message, each in quotation marks. */
export function listed(ids: readonly string[]): string {
  return ids.map((id) => `"${id}"`).join(", ");
}

/**
 * Checks a storage. `call` begins the message of the error.
 *
 * @throws {TypeError} If it is the path of a file, or a function that was not called.
 */
export function checkStorage(call: string, storage: unknown): void {
  if (typeof storage === "string") {
    // A URL has a password.
    const isUrl = storage.includes("://");
    const made = isUrl ? "postgres(url)" : `sqlite(${quoted(storage)})`;
    throw new TypeError(`${call}the storage is a string; pass ${made}`);
  }
  if (typeof storage !== "function") return;
  throw new TypeError(
    `${call}the storage is a function; call it, as in memoryStorage()`,
  );
}

/**
 * Makes the router or the membership of a node.
 *
 * @throws {TypeError} If `make` is no function, or a function that returns the one to pass.
 */
export function makeLayer<C, L extends object>(
  name: string,
  make: (context: C) => L,
  context: C,
): L {
  if (typeof make !== "function") {
    throw new TypeError(
      `Cannot create a node: the ${name} must be a function that creates one for the node`,
    );
  }
  const layer = make(context);
  if (typeof layer !== "function") return layer;
  throw new TypeError(
    `Cannot create a node: the ${name} is a function that was not called; write ${
      make.name || name
    }()`,
  );
}

/**
 * Checks a time limit in ms. `call` begins the message of the error.
 *
 * @throws {RangeError} If it is no number, below `min`, or too long for a timer.
 */
export function checkTime(
  call: string,
  name: string,
  time: unknown,
  min = 1,
): void {
  if (typeof time === "number" && time >= min && time < 2 ** 31) return;
  throw new RangeError(
    `${call}the ${name} must be a number from ${min} to 2^31 - 1 ms, not ${
      quoted(time)
    }`,
  );
}

/**
 * Checks a handler when it is registered. Otherwise a request for it would get no reply.
 *
 * @throws {TypeError} If it is no function.
 */
export function checkHandler(name: string, handler: unknown): void {
  if (typeof handler === "function") return;
  throw new TypeError(
    `Cannot handle "${name}": the handler is ${
      handler === undefined ? "missing" : "no function"
    }`,
  );
}

/**
 * Checks a list of ids. `wanted` says what to pass in place of text, which would count as a list
 * of its characters.
 *
 * @throws {TypeError} If it is text.
 */
export function checkList(name: string, ids: unknown, wanted: string): void {
  if (typeof ids !== "string") return;
  throw new TypeError(
    `Cannot use the ${name} "${ids}": it is a string; pass ${wanted}`,
  );
}
