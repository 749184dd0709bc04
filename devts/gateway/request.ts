/** A request whose user is known, with what the routes have in common. */
import type { StandardSchema } from "@devts/node";
import { type Properties, propertiesOf } from "@devts/node/internal";
import { TYPED } from "../client/values.ts";
import { type Caller, digestOf } from "./access.ts";
import { parseBody, typedValueOf } from "./body.ts";
import type { Rule } from "./definition.ts";
import { BusyError, Refusal } from "./errors.ts";
import { acceptsTags, type Answer, type Incoming, jsonFor } from "./http.ts";
import {
  asJson,
  idempotencyKeyOf,
  MAX_JOB_WAIT,
  MAX_OWN_ID,
  validated,
} from "./input.ts";
import type { Shared } from "./shared.ts";

/** Time that a call may take before a web server closes its idle connection, in seconds. */
const CALL_TIME = 60;
/** Maximum length of the id of a job or a run, in characters. */
const MAX_ID = 200;

/** A job, a message or a run that a client asks for. */
export interface Submission {
  /** The output of the schema. */
  readonly data: unknown;
  /** The other fields of the body. */
  readonly options: Properties;
  /**
   * Its id, from the body or the `Idempotency-Key`. A prefix keeps users from taking each other's ids, and says who
   * may read it.
   */
  readonly id: string | undefined;
}

/** @throws {Refusal} If a route is not listed. */
export function listed<T>(found: T | undefined): T {
  if (found !== undefined) return found;
  throw new Refusal(404, "There is no such route: openapi.json lists all");
}

/** A request of a user. */
export class UserRequest {
  readonly shared: Shared;
  readonly incoming: Incoming;
  readonly caller: Caller;
  /** `true` if the body has tagged values. */
  readonly isTyped: boolean;

  constructor(shared: Shared, incoming: Incoming, caller: Caller) {
    this.shared = shared;
    this.incoming = incoming;
    this.caller = caller;
    this.isTyped = incoming.header("content-type")?.includes(TYPED) ?? false;
  }

  expect(allow: "GET" | "POST"): void {
    if (this.incoming.method === allow) return;
    throw new Refusal(405, `Use ${allow}`, undefined, { allow });
  }

  async body(): Promise<unknown> {
    const incoming = this.incoming;
    incoming.allowWait(CALL_TIME);
    const parsed = parseBody(
      await incoming.body(this.shared.definition.limits.body),
    );
    return this.isTyped ? typedValueOf(parsed) : parsed;
  }

  json(value: object, status?: number): Answer {
    return jsonFor(this.incoming, value, status);
  }

  /** Returns a result as it is for the typed client, and with `null` for `undefined` for others. */
  orNull(result: unknown): unknown {
    return acceptsTags(this.incoming) ? result : result ?? null;
  }

  /** Returns a name that only retries of this request have, or `null` without an `Idempotency-Key`. */
  onceFor(...content: readonly unknown[]): string | null {
    const key = idempotencyKeyOf(this.incoming.header("idempotency-key"));
    if (key === null) return null;
    // Only a body with tags can have a bigint, which `JSON.stringify` refuses.
    return digestOf(
      this.caller,
      key,
      this.isTyped ? asJson(content) : content,
    );
  }

  /** Hands a client's data to a queue or a node, and says whose fault it is if that fails. */
  async passOn(call: () => unknown): Promise<unknown> {
    try {
      return await call();
    } catch (error) {
      // A queue that is full now can take the job later.
      if (propertiesOf(error).name === "JobError") throw new BusyError(error);
      // All of JSON is data, but not all that has a tag: `undefined` in an array of an event, or a bigint of 65 bits.
      if (
        !this.isTyped ||
        !(error instanceof TypeError || error instanceof RangeError)
      ) throw error;
      throw new Refusal(400, error.message.slice(0, 400));
    }
  }

  /**
   * Reads a body with `data`, and some of the `allowed` options.
   *
   * @param check Throws if an option is malformed.
   * @param path The parts of the path that tell it from another request with the same body.
   */
  async submission(
    schema: StandardSchema | undefined,
    allowed: readonly string[],
    check?: (options: Properties) => unknown,
    path: readonly string[] = [],
  ): Promise<Submission> {
    const body = await this.body();
    if (typeof body !== "object" || body === null || !("data" in body)) {
      throw new Refusal(400, 'The body must be an object with "data"');
    }
    const { data: given, ...options } = propertiesOf(body);
    const once = this.onceFor({ ...body, data: given ?? null }, ...path);
    if (!Object.keys(options).every((name) => allowed.includes(name))) {
      throw new Refusal(
        400,
        `The body can only have ${["data", ...allowed].join(", ")}`,
      );
    }
    try {
      check?.(options);
    } catch (error) {
      throw new Refusal(400, String(propertiesOf(error).message).slice(0, 400));
    }
    const id = ownIdOf(options.id) ?? once;
    const data = await validated(schema, given, "data", this.isTyped);
    return { data, options, id: id === null ? undefined : this.ownId(id) };
  }

  /** Returns an id with the prefix of the user. */
  ownId(id: string = crypto.randomUUID()): string {
    return `${digestOf(this.caller)}.${id}`;
  }

  /** Resolves to true if an id is of the user, or the rule lets the user reach it. */
  async mayReach(id: string, rule: Rule | undefined): Promise<boolean> {
    return id !== "" && id.length <= MAX_ID &&
      (id.startsWith(this.ownId("")) ||
        await rule?.(this.caller.user, id) === true);
  }

  /** Waits for a result for up to some seconds. The caller reads the state next, and so learns of a failure. */
  async wait(
    seconds: number,
    result: (signal: AbortSignal) => Promise<unknown>,
  ): Promise<void> {
    const { quotas } = this.shared;
    const time = 1_000 * this.incoming.allowWait(seconds);
    quotas.takeWatch(this.caller);
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), time);
    try {
      await result(late.signal);
    } catch (error) {
      // There will never be a result, as with `keep: 0`. A client would ask again without a pause.
      if (error instanceof TypeError) throw error;
    } finally {
      clearTimeout(timer);
      quotas.releaseWatch(this.caller);
    }
  }
}

/** Returns the parameter `wait` of a query, in seconds. */
export function waitOf(query: string): number {
  const wait = Number(new URLSearchParams(query).get("wait"));
  if (wait >= 0 && wait <= MAX_JOB_WAIT) return wait;
  throw new Refusal(400, `wait must be 0 to ${MAX_JOB_WAIT} seconds`);
}

function ownIdOf(id: unknown): string | undefined {
  const isId = typeof id === "string" && id !== "" && id.length <= MAX_OWN_ID &&
    id.isWellFormed();
  if (isId || id === undefined) return id;
  throw new Refusal(
    400,
    `The id must be a string of 1 to ${MAX_OWN_ID} characters`,
  );
}
