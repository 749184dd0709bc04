/** The routes for objects, jobs and events. Each gets a request whose user is known. */
import { checkJob } from "../jobs/options.ts";
import { type Caller, demand, digestOf } from "./access.ts";
import type { ListedJobs, ListedObjects } from "./definition.ts";
import { Refusal } from "./errors.ts";
import { type Answer, type Incoming, json } from "./http.ts";
import {
  checkKey,
  idempotencyKeyOf,
  parseBody,
  type Target,
  validated,
} from "./input.ts";
import { openApiOf } from "./openapi.ts";
import { Connection, type Shared } from "./watches.ts";

/** Longest wait for a job, in seconds. Proxies commonly give up after 60. */
const MAX_WAIT = 30;
/** Maximum length of the id of a job, and of the part that a client chooses, in characters. */
const MAX_ID = 200;
const MAX_OWN_ID = 128;

/** A request of a user. */
export class UserRequest {
  readonly #shared: Shared;
  readonly #incoming: Incoming;
  readonly #caller: Caller;

  constructor(shared: Shared, incoming: Incoming, caller: Caller) {
    this.#shared = shared;
    this.#incoming = incoming;
    this.#caller = caller;
  }

  /** @throws {Refusal} If the target is not listed, or the request is not allowed. */
  answer({ segments, prefix, query }: Target): Answer | Promise<Answer> {
    const { definition } = this.#shared;
    const [kind, name = "", key = "", method = ""] = segments;
    switch (`${kind} ${segments.length}`) {
      case "objects 4":
        return method === "events"
          ? this.#watch(name, key)
          : this.#call(listed(definition.objects.get(name)), key, method);
      case "watch 1":
        return this.#watchAll();
      case "jobs 2":
        return this.#addJob(listed(definition.jobs.get(name)));
      case "jobs 3":
        return this.#getJob(listed(definition.jobs.get(name)), key, query);
      case "events 2":
        return this.#emit(name);
      case "openapi.json 1":
        this.#expect("GET");
        return json(openApiOf(definition, prefix));
      default:
        return listed<never>(undefined);
    }
  }

  async #call(
    route: ListedObjects,
    key: string,
    name: string,
  ): Promise<Answer> {
    const method = listed(route.methods.get(name));
    const { user } = this.#caller;
    this.#expect("POST");
    checkKey(key);
    if (route.call) await demand("call this key", route.call, user, key, name);
    const given = parseBody(await this.#text()) ?? [];
    if (!Array.isArray(given) || given.length > 64) {
      throw new Refusal(400, "The body must be an array of up to 64 arguments");
    }
    const once = this.#onceFor(name, given);
    let args: unknown[] = given;
    if (method.args) {
      if (given.length > method.args.length) {
        const most = method.args.length;
        throw new Refusal(400, `The method takes at most ${most} arguments`);
      }
      args = [];
      for (const [at, schema] of method.args.entries()) {
        args.push(await validated(schema, given[at], `Argument ${at + 1}`));
      }
    }
    const object = once === null
      ? route.objects.get(key)
      : idempotentObject(route, key, once);
    return json({ result: await method.run(object, user, ...args) ?? null });
  }

  async #watch(name: string, key: string): Promise<Answer> {
    this.#expect("GET");
    const connection = this.#connection(false);
    await connection.add(0, name, key);
    return connection.open();
  }

  async #watchAll(): Promise<Answer> {
    this.#expect("POST");
    const all = parseBody(await this.#text());
    if (!Array.isArray(all) || !all.every(isNameAndKey)) {
      throw new Refusal(400, "The body must be an array of [name, key]");
    }
    const { watchesPerUser } = this.#shared.definition.limits;
    const tooMany = new Refusal(
      400,
      `A connection can have ${watchesPerUser} watches: end some`,
      "too_many_watches",
    );
    // With a few too many, the others go on.
    if (all.length > 2 * watchesPerUser) throw tooMany;
    const connection = this.#connection(true);
    for (const [index, [name, key]] of all.entries()) {
      if (index >= watchesPerUser) connection.refuse(index, tooMany);
      else {
        await connection.add(index, name, key)
          .catch((error) => connection.refuse(index, error));
      }
    }
    return connection.open();
  }

  async #addJob(route: ListedJobs): Promise<Answer> {
    const caller = this.#caller;
    listed(route.add);
    this.#expect("POST");
    const body = parseBody(await this.#text());
    if (typeof body !== "object" || body === null || !("data" in body)) {
      throw new Refusal(400, 'The body must be an object with "data"');
    }
    const once = this.#onceFor(body);
    const { data: given, ...options } = body;
    const id = checkedJobId(route, options) ?? once ?? crypto.randomUUID();
    const data = await validated(route.data, given, "data");
    await demand("add this job", route.add, caller.user, data, options);
    // The prefix keeps users from taking each other's ids, and says who may read the job.
    const own = { ...options, id: `${digestOf(caller)}.${id}` };
    return json({ id: await route.jobs.add(data, own) });
  }

  async #getJob(route: ListedJobs, id: string, query: string): Promise<Answer> {
    const caller = this.#caller;
    listed(route.add ?? route.get);
    this.#expect("GET");
    const wait = Number(new URLSearchParams(query).get("wait"));
    if (!(wait >= 0 && wait <= MAX_WAIT)) {
      throw new Refusal(400, `wait must be 0 to ${MAX_WAIT} seconds`);
    }
    const mayRead = id !== "" && id.length <= MAX_ID &&
      (id.startsWith(`${digestOf(caller)}.`) ||
        await route.get?.(caller.user, id) === true);
    if (mayRead && wait > 0) await this.#waitForJob(route, id, wait);
    const job = mayRead ? await route.jobs.get(id) : null;
    if (!job) throw new Refusal(404, "You have no job with this id");
    // Its error has the lines of the handler.
    const { state, cancelled, result, progress, attempts } = job;
    return json({ id, state, cancelled, result, progress, attempts });
  }

  async #waitForJob(
    { jobs }: ListedJobs,
    id: string,
    seconds: number,
  ): Promise<void> {
    const { quotas } = this.#shared;
    quotas.takeWatch(this.#caller);
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), 1_000 * seconds);
    // The caller reads the job next, and so learns of a failure.
    await jobs.result(id, { signal: late.signal }).catch(() => {});
    clearTimeout(timer);
    quotas.releaseWatch(this.#caller);
  }

  async #emit(name: string): Promise<Answer> {
    const route = listed(this.#shared.definition.events.get(name));
    this.#expect("POST");
    if (this.#incoming.header("idempotency-key") !== null) {
      throw new Refusal(
        400,
        "Events are not stored, so they take no Idempotency-Key: add a job, or call an object",
      );
    }
    const given = parseBody(await this.#text());
    const data = await validated(route.data, given, "The body");
    await demand("emit this event", route.emit, this.#caller.user, data);
    await route.node.emit(name, data, { self: true });
    return json({}, 202);
  }

  #expect(allow: "GET" | "POST"): void {
    if (this.#incoming.method === allow) return;
    throw new Refusal(405, `Use ${allow}`, undefined, { allow });
  }

  #text(): Promise<string> {
    return this.#incoming.text(this.#shared.definition.limits.body);
  }

  /** Returns a name that only retries of this request have, or `null` without an `Idempotency-Key`. */
  #onceFor(...content: readonly unknown[]): string | null {
    const key = idempotencyKeyOf(this.#incoming.header("idempotency-key"));
    return key === null ? null : digestOf(this.#caller, key, content);
  }

  #connection(isIndexed: boolean): Connection {
    return new Connection(
      this.#shared,
      this.#incoming,
      this.#caller,
      isIndexed,
    );
  }
}

function listed<T>(found: T | undefined): T {
  if (found !== undefined) return found;
  throw new Refusal(404, "There is no such route: openapi.json lists all");
}

function isNameAndKey(value: unknown): value is readonly [string, string] {
  return Array.isArray(value) && value.length === 2 &&
    value.every((part) => typeof part === "string");
}

/** Returns an object whose calls have idempotency keys: a listed method may make several. */
function idempotentObject(
  { objects }: ListedObjects,
  key: string,
  once: string,
): object {
  const calls: (string | symbol)[] = [];
  return new Proxy(objects.get(key), {
    get(object, name): unknown {
      const method: unknown = Reflect.get(object, name);
      if (typeof method !== "function") return method;
      return (...args: unknown[]): unknown => {
        // By name, as a retry may read other data, and skip other calls.
        const earlier = calls.filter((other) => other === name).length;
        calls.push(name);
        const keyed = objects.get(key, { idempotencyKey: once + earlier });
        return Reflect.apply(method, keyed, args);
      };
    },
  });
}

/** Checks the options of a job, and returns its id if they have one. */
function checkedJobId(route: ListedJobs, options: object): string | undefined {
  const allowed = ["data", ...route.options];
  if (!Object.keys(options).every((name) => allowed.includes(name))) {
    throw new Refusal(400, `The body can only have ${allowed.join(", ")}`);
  }
  try {
    checkJob("Cannot add the job: ", options);
  } catch (error) {
    throw new Refusal(400, String(Object(error).message).slice(0, 400));
  }
  const id = "id" in options ? String(options.id) : undefined;
  if (id === undefined || id.length <= MAX_OWN_ID) return id;
  throw new Refusal(400, `The id must have at most ${MAX_OWN_ID} characters`);
}
