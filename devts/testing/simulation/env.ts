/**
 * Connects a process to the fakes of other systems. An `async` function runs outside of the server, between two
 * delays. That exposes races across an `await`, and the late writes of a process that has lost its lock.
 *
 * Only objects that have functions are wrapped, and their collections. Data passes as it is.
 */
import { isThenable } from "@devts/node/internal";
import { on, type Place, ProcessDied } from "./event_loop.ts";
import { brief, type Remark, WORK } from "./journal.ts";
import { ANSWERS, type Planned, SENT } from "./plan.ts";
import { never, type Probed } from "./probes.ts";

/** The fakes of a run. */
export interface Outside extends Place {
  /** The paths of the functions that have returned a promise without being `async`. */
  readonly promising: Set<string>;
  /** Returns the time for one way of a call, in ms. */
  latencyOf(path: string): number;
}

export class EnvConnection {
  readonly #process: Probed;
  readonly #outside: Outside;
  readonly #views = new WeakMap<object, object>();
  readonly #originals = new WeakMap<object, object>();

  constructor(process: Probed, outside: Outside) {
    this.#process = process;
    this.#outside = outside;
  }

  /** Returns what the process sees of a value. `self` is the object that has a function. */
  view(value: unknown, path: string, self?: unknown): unknown {
    if (!isService(value, new Set())) return value;
    const known = this.#views.get(value);
    if (known) return known;
    const view = Array.isArray(value)
      ? this.#array(value, path)
      : this.#proxy(value, path, self);
    // Objects of one class share their methods.
    if (typeof value !== "function") this.#views.set(value, view);
    this.#originals.set(view, value);
    return view;
  }

  #array(target: unknown[], path: string): object {
    return new Proxy(Object.isFrozen(target) ? [...target] : target, {
      get: (all, name): unknown => {
        const field: unknown = Reflect.get(all, name);
        if (!Object.hasOwn(all, name)) return field;
        return this.view(field, `${path}[${String(name)}]`);
      },
    });
  }

  #proxy(target: object, path: string, self: unknown): object {
    // A proxy may not replace the fields of a frozen object, so it gets a stand-in.
    const standIn = typeof target === "function" ? () => {} : {};
    return new Proxy(standIn, {
      get: (_, name): unknown => {
        const field: unknown = Reflect.get(target, name);
        const isFunction = typeof field === "function";
        if (name === "constructor") return field;
        // A route may return the result of a call to its client.
        const hasLeft = path.includes("()") && !this.#process.isRunning;
        if (hasLeft || typeof name === "symbol" || name in Object.prototype) {
          return isFunction ? field.bind(target) : field;
        }
        if (!isFunction && !isService(field, new Set())) this.#refuseDead();
        return this.view(field, `${path}.${name}`, target);
      },
      set: (_, name, field) =>
        !this.#process.isAlive || Reflect.set(target, name, field),
      deleteProperty: (_, name) => Reflect.deleteProperty(target, name),
      has: (_, name) => name in target,
      ownKeys: () => Reflect.ownKeys(target),
      getPrototypeOf: () => Reflect.getPrototypeOf(target),
      getOwnPropertyDescriptor(_, name): PropertyDescriptor | undefined {
        const own = Reflect.getOwnPropertyDescriptor(target, name);
        return own && { ...own, configurable: true };
      },
      apply: (_, __, given: unknown[]): unknown => {
        if (typeof target !== "function") return;
        const args = given.map((one) =>
          isObject(one) && this.#originals.get(one) || one
        );
        const call = (all: unknown[]): unknown =>
          Reflect.apply(target, self, all);
        return this.#call(path, tagOf(target), call, args);
      },
    });
  }

  /** Stops the code of a dead process, which no promise can do for synchronous code. */
  #refuseDead(): void {
    if (!this.#process.isAlive) throw new ProcessDied();
  }

  #call(
    path: string,
    tag: string,
    call: (args: unknown[]) => unknown,
    args: unknown[],
  ): unknown {
    const [caller, values] = [WORK.getStore()?.title, brief(...args)];
    const text = `${caller ? `${caller} ` : ""}calls ${path}(${values})`;
    const remark: Remark = { kind: "call", text, values };
    const { promising } = this.#outside;
    if (tag === "AsyncFunction" || promising.has(path)) {
      // The caller may reuse its buffer at once. Other objects keep their identity.
      const sent = args.map((one) => Array.isArray(one) ? [...one] : one);
      return this.#send(path, () => call(sent), remark);
    }
    this.#refuseDead();
    const result = call(args);
    if (isThenable(result)) {
      promising.add(path);
      return this.#answer(path, result, remark);
    }
    const moment = { subject: path, verb: "returns", isOwn: true };
    this.#process.reach(moment, withResult(remark, result));
    return this.view(result, `${path}()`);
  }

  async #send(
    path: string,
    call: () => unknown,
    remark: Remark,
  ): Promise<unknown> {
    const fault = this.#process.reach({
      subject: path,
      verb: SENT,
      isOwn: true,
    });
    if (fault?.kind === "error") return this.#fail(path);
    await on(this.#process, 0); // A pause or a crash holds the call back.
    await this.#travel(this.#outside, path, fault);
    // A process may die before its call is on the network, or after.
    if (!this.#process.isAlive && this.#outside.random() < 0.5) return never();
    return this.#answer(path, new Promise((give) => give(call())), remark);
  }

  async #answer(
    path: string,
    result: unknown,
    remark: Remark,
  ): Promise<unknown> {
    const [end] = await Promise.allSettled([result]);
    const fault = this.#process.reach(
      { subject: path, verb: ANSWERS, isOwn: true },
      end.status === "fulfilled"
        ? withResult(remark, end.value)
        : { ...remark, text: `${remark.text}: ${brief(end.reason)}` },
    );
    if (fault?.kind === "error") return this.#fail(path);
    await this.#travel(this.#process, path, fault);
    if (end.status === "rejected") throw end.reason;
    return this.view(end.value, `${path}()`);
  }

  #travel(to: Place, path: string, fault?: Planned): Promise<void> {
    const usual = this.#outside.latencyOf(path);
    return on(to, fault?.kind === "slow" ? fault.time : usual);
  }

  async #fail(path: string): Promise<never> {
    await this.#travel(this.#process, path);
    throw new Error(`${path} has failed: the connection was reset`);
  }
}

function withResult(remark: Remark, result: unknown): Remark {
  if (result === undefined) return remark;
  return { ...remark, text: `${remark.text}: ${brief(result)}` };
}

function isObject(value: unknown): value is object {
  return typeof value === "function" || typeof value === "object" && !!value;
}

/** Returns the name of a built-in type, such as `Map`; `Object` for plain objects and instances. */
function tagOf(value: object): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

/** Returns true for a function that is no class, for a plain object or an instance that has one, and for a collection of those objects. */
function isService(value: unknown, seen: Set<object>): value is object {
  if (typeof value === "function") {
    const prototype = Object.getOwnPropertyDescriptor(value, "prototype");
    return prototype?.writable !== false;
  }
  if (!isObject(value) || seen.has(value)) return false;
  seen.add(value);
  if (Array.isArray(value) || value instanceof Map) {
    const [first]: Iterable<unknown> = value.values();
    return typeof first === "object" && isService(first, seen);
  }
  if (tagOf(value) !== "Object") return false;
  const parent = Reflect.getPrototypeOf(value);
  const fields = Object.values(Object.getOwnPropertyDescriptors(value));
  return fields.some((field) => isService(field.value, seen)) ||
    parent !== null && Reflect.getPrototypeOf(parent) !== null &&
      isService(parent, seen);
}
