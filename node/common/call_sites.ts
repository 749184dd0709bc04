/** Finds the lines of the program that call devts, for errors, and for warnings about calls that nobody awaits. */

type Method = (...args: never[]) => unknown;

/** Number of calls with the same name whose lines are looked up, which takes up to 150 µs each. */
const CALLS = 4;
/** Shortest time after which the lines of known names are looked up again, in ms. */
const RENEWAL = 1_000;
/** Maximum number of names that are remembered. */
const NAMES = 1_000;
/** Maximum number of frames between the program and the code that looks for it. */
const FRAMES = 20;

/**
 * Folder of the package, or of all packages of devts. `null` in a bundle: the program may be in the same
 * file, and one for CommonJS has no URL.
 */
const HOME =
  /^.*\/(?:@devts\/|(?=_shared\/[^/]+$|node\/common\/call_sites\.ts$))/.exec(
    import.meta.url,
  )?.[0] ?? null;
/** Programs and tests in a checkout of devts. */
const PROGRAMS = /^(?:bench|examples|tests)\/|_test\.|\/_\w+\.ts/;

/** Calls with one name. */
export class CallSite {
  /** Number of calls whose lines are still looked up. */
  left: number;

  constructor(left = CALLS) {
    this.left = left;
  }

  /**
   * Returns the line that makes a call now, or `null` after the first ones.
   *
   * @param method The running method that the program has called. In Bun, that method itself must call
   * this one. Without it, the line is the first one that is not in devts.
   */
  line(method?: Method): string | null {
    if (this.left === 0) return null;
    this.left--;
    return method ? callingLine(method) : lineOutside();
  }
}

/** Lines of the program that call a node and its behaviours. */
export class CallSites {
  readonly #sites = new Map<string, CallSite>();
  #renewedAt = -Infinity;
  /** The name of the last call of `lineOf`, and its calls. */
  #lastName: string | null = null;
  #last = new CallSite(0);

  /** Returns the calls with a name. */
  of(name: string): CallSite {
    const known = this.#sites.get(name);
    if (known) return known;
    const site = new CallSite();
    if (this.#sites.size < NAMES) this.#sites.set(name, site);
    else site.left = 0;
    return site;
  }

  /** Returns the line that calls a method now, as {@linkcode CallSite.line} does. */
  lineOf(name: string, method?: Method): string | null {
    if (name !== this.#lastName) {
      this.#lastName = name;
      this.#last = this.of(name);
    }
    return this.#last.line(method);
  }

  /**
   * Looks up the lines of the next calls again, as the line of one is unknown that has failed, or may do so.
   *
   * @param interval Shortest time since the last renewal, in ms.
   */
  renew(now: number, interval = RENEWAL): void {
    if (now - this.#renewedAt < interval) return;
    this.#renewedAt = now;
    for (const site of this.#sites.values()) site.left = CALLS;
  }
}

/** Returns the line of the program that has thrown an error; `null` if devts or the runtime has. */
export function thrownAt(error: Error): string | null {
  const first = stackOf(error).split("\n").map(placeOf)
    .find((place) => place !== null && !isRuntime(place));
  return first && isProgram(first) ? first : null;
}

/** Returns true if code of the program has thrown an error, not devts or the runtime. */
export function isOfProgram(error: Error): boolean {
  return thrownAt(error) !== null;
}

/** Returns the stack of an error; "" if the program has made it something else than a text. */
export function stackOf({ stack }: { readonly stack?: unknown }): string {
  return typeof stack === "string" ? stack : "";
}

/**
 * Replaces the stacks of the first causes of an error if devts or the runtime has thrown them. They would
 * hide the line of the program.
 */
export function shortenCauses(error: Error, causes = 4): void {
  const { cause } = error;
  if (causes === 0 || !(cause instanceof Error)) return;
  if (!isOfProgram(cause)) {
    capture(cause, 0);
    // Bun adds frames in spite of the limit. Those of the error lead to the program.
    if (/\n\s+at /.test(stackOf(cause))) {
      const [frames = ""] = /(?:\n\s+at .*)*$/.exec(stackOf(error)) ?? [];
      cause.stack = `${cause.name}: ${cause.message}${frames}`;
    }
  }
  shortenCauses(cause, causes - 1);
}

/** Returns the end of a message that names the line of a call, if it is known. */
export function see(calledAt: string | null): string {
  return calledAt === null ? "" : ` (see ${calledAt})`;
}

/** Returns the file, line and column of the code that has called a method that is running. */
function callingLine(method: Method): string | null {
  return placeOf(framesAbove(method, 1).at(-1) ?? "");
}

/** Returns the file, line and column of the running code that has called devts. */
function lineOutside(): string | null {
  if (HOME === null) return null;
  for (const frame of framesAbove(lineOutside, FRAMES)) {
    const place = placeOf(frame);
    if (place !== null && isProgram(place)) return place;
  }
  return null;
}

function framesAbove(method: Method, count: number): string[] {
  const holder = { stack: "" };
  capture(holder, count, method);
  return stackOf(holder).trim().split("\n");
}

/** Gives an object a new stack with a number of frames. */
function capture(holder: object, count: number, above?: Method): void {
  const { stackTraceLimit } = Error;
  try {
    // Not an assignment: programs can freeze the class, such as with `--frozen-intrinsics`.
    Reflect.set(Error, "stackTraceLimit", count);
    Error.captureStackTrace?.(holder, above);
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  }
}

/** Returns the file, line and column of a line of a stack. */
export function placeOf(frame: string): string | null {
  // Safari and Firefox write "name@file". Folders of packages have an "@", too.
  return /(?:[\s(]|^[^\s(@]*@)([^\s(]+:\d+:\d+)\)?$/.exec(frame)?.[1] ?? null;
}

function isRuntime(place: string): boolean {
  return /^(?:node|ext|native|internal):/.test(place);
}

/** Returns true for places that are neither in devts nor in the runtime, and for all in a bundle. */
export function isProgram(place: string): boolean {
  if (place === "" || isRuntime(place)) return false;
  if (HOME === null) return true;
  // Bun has paths instead of URLs.
  const url = place.startsWith("/") ? `file://${place}` : place;
  return !url.startsWith(HOME) || PROGRAMS.test(url.slice(HOME.length));
}
