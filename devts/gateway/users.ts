/** Identifies users. Jobs, idempotency keys and limits belong to an id, so two users must never get the same. */
import { propertiesOf } from "@devts/node/internal";
import type { Caller } from "./access.ts";
import type { Definition } from "./definition.ts";
import { Refusal, SetupError } from "./errors.ts";

/** Maximum nesting of a user that serves as its own id. It also ends cycles. */
const MAX_DEPTH = 16;

/**
 * Returns the caller for a result of `authorize`.
 *
 * @throws {Refusal} If that is no user.
 * @throws {SetupError} If it has nothing that sets it apart from other users.
 */
export function callerOf({ userId }: Definition, user: unknown): Caller {
  if (!user && user !== 0) throw new Refusal(401, "Log in first");
  const { id, sub } = propertiesOf(user);
  const own: unknown = userId ? userId(user) : id ?? sub ?? user;
  if ((identifyingParts(own, MAX_DEPTH) ?? 0) > 0) {
    return {
      user,
      id: typeof own === "object" ? JSON.stringify(own) : `${own}`,
    };
  }
  throw new SetupError(
    userId
      ? "The gateway cannot tell its users apart: `userId` must return a string that differs for each"
      : "The gateway cannot tell its users apart: return one with an `id` from `authorize`, or pass `userId`",
  );
}

/** Returns a text that only equal users have. It is random if JSON would hide a part of the user. */
export function wholeUser({ user }: Caller): string {
  const isPlain = typeof user !== "bigint" &&
    identifyingParts(user, MAX_DEPTH) !== null;
  return isPlain ? JSON.stringify(user) : crypto.randomUUID();
}

/** Counts the strings, numbers and booleans in the JSON of a value. Returns `null` if JSON would hide a part. */
function identifyingParts(value: unknown, levels: number): number | null {
  if (typeof value === "string") {
    return Number(value !== "" && value !== "[object Object]");
  }
  if (typeof value === "number") return Number(Number.isFinite(value));
  if (typeof value === "boolean") return 1;
  if (typeof value === "bigint") return levels === MAX_DEPTH ? 1 : null;
  if (typeof value !== "object" || value === null) return 0;
  if (levels === 0) return null;
  const { toJSON } = propertiesOf(value);
  if (typeof toJSON === "function") {
    return identifyingParts(toJSON.call(value), levels - 1);
  }
  if (!Array.isArray(value) && hidesData(value)) return null;
  let count = 0;
  for (const part of Object.values(value)) {
    const parts = identifyingParts(part, levels - 1);
    if (parts === null) return null;
    count += parts;
  }
  return count;
}

/** Returns true for a map, a promise and the like, and for an instance with getters, or private, hidden or inherited fields. */
function hidesData(value: object): boolean {
  if (Object.prototype.toString.call(value) !== "[object Object]") return true;
  if (Reflect.ownKeys(value).length > Object.keys(value).length) return true;
  let prototype: object | null = Object.getPrototypeOf(value);
  for (
    ;
    prototype !== null && Object.getPrototypeOf(prototype) !== null;
    prototype = Object.getPrototypeOf(prototype)
  ) {
    const members = Object.values(Object.getOwnPropertyDescriptors(prototype));
    if (members.some(({ value }) => typeof value !== "function")) return true;
    // Private fields show nowhere but in the source of their class.
    if (/\.#[\w$]/.test(String(propertiesOf(prototype).constructor))) {
      return true;
    }
  }
  return false;
}
