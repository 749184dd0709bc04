/** The route that calls the method of an object. */
import { propertiesOf } from "@devts/node/internal";
import { isKey, SHARE } from "@devts/node/objects/internal";
import { type Caller, demand, digestOf } from "./access.ts";
import type { ListedObjects } from "./definition.ts";
import { Refusal } from "./errors.ts";
import type { Answer } from "./http.ts";
import { checkKey, MAX_ARGUMENTS, validated } from "./input.ts";
import { listed, type UserRequest } from "./request.ts";
import type { Shared } from "./shared.ts";

/** Answers `POST /objects/NAME/KEY/METHOD`. */
export async function call(
  request: UserRequest,
  objects: string,
  key: string,
  name: string,
): Promise<Answer> {
  const route = listed(request.shared.definition.objects.get(objects));
  const method = listed(route.methods.get(name));
  const { user } = request.caller;
  request.expect("POST");
  checkKey(key);
  await demand("call this key", route.call, user, key, name);
  const given = await request.body() ?? [];
  if (!Array.isArray(given) || given.length > MAX_ARGUMENTS) {
    throw new Refusal(
      400,
      `The body must be an array of up to ${MAX_ARGUMENTS} arguments`,
    );
  }
  const once = request.onceFor(name, given);
  const most = method.args.length;
  if (given.length > most) {
    throw new Refusal(
      400,
      `The method takes at most ${most} arguments: the gateway needs a schema in \`args\` for each`,
    );
  }
  const args: unknown[] = [];
  for (const [at, schema] of method.args.entries()) {
    const isTyped = request.isTyped && at < given.length;
    args.push(
      await validated(schema, given[at], `Argument ${at + 1}`, isTyped),
    );
  }
  const object = once === null
    ? route.objects.get(key)
    : idempotentObject(route, key, once, request.caller);
  const target = `${objects.length} ${key.length} ${objects}${key}`;
  const run = (): Promise<unknown> =>
    request.shared.turns.run(
      target + request.caller.id,
      () => method.run(object, user, ...args),
    );
  const result =
    await (once === null
      ? run()
      : joined(request.shared, `${once} ${target}`, run));
  return request.json({ result: request.orNull(result) });
}

/** Runs a method, or joins the run that an abandoned request has started, so that a retry does not run it twice. */
function joined(
  { running }: Shared,
  id: string,
  run: () => Promise<unknown>,
): Promise<unknown> {
  const result = running.get(id) ?? run().finally(() => running.delete(id));
  running.set(id, result);
  return result;
}

/** Returns an object whose calls have idempotency keys: a listed method may make several. */
function idempotentObject(
  { objects }: ListedObjects,
  key: string,
  once: string,
  caller: Caller,
): object {
  const calls: (string | symbol)[] = [];
  return new Proxy(objects.get(key), {
    get(object, name): unknown {
      const method = propertiesOf(object)[name];
      if (typeof method !== "function") return method;
      return (...args: unknown[]): unknown => {
        // By name, as a retry may read other data, and skip other calls.
        const earlier = calls.filter((other) => other === name).length;
        calls.push(name);
        const options = {
          idempotencyKey: once + earlier,
          [SHARE]: shareOf(caller),
        };
        // Objects take no `undefined` before another argument, which a client may send.
        const last = args.findLastIndex((arg) => arg !== undefined);
        const data = args.map((arg, at) => at < last ? arg ?? null : arg);
        return Reflect.apply(method, objects.get(key, options), data);
      };
    },
  });
}

/** Returns a short name for a user. Most ids are one, which saves a hash. */
function shareOf(caller: Caller): string {
  return caller.id.length <= 64 && isKey(caller.id)
    ? caller.id
    : digestOf(caller);
}
