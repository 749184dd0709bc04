/** Gives each simulated machine its own timers, time and randomness. Between events, the globals behave as usual. */
import { AsyncLocalStorage } from "node:async_hooks";
import { Buffer } from "node:buffer";
import nodeCrypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers";
import promises from "node:timers/promises";
import { replace, replaceDate } from "../globals.ts";
import type { EventLoop, Place } from "./event_loop.ts";

type Callback = (...args: unknown[]) => void;

const SUBTLE = [
  ...["digest", "sign", "verify", "encrypt", "decrypt", "deriveBits"],
  ...["deriveKey", "generateKey", "importKey", "exportKey"],
];

/** A timer with the methods of those of Node.js. */
class Timer {
  start = (): void => {};
  cancel = (): void => {};
  ref = (): this => this;
  unref = (): this => this;
  hasRef = (): boolean => true;
  refresh(): this {
    this.cancel();
    this.start();
    return this;
  }
  [Symbol.dispose](): void {
    this.cancel();
  }
}

/** Replaces the globals until the result is disposed. */
export function replaceAmbient(loop: EventLoop): Disposable {
  const { now } = Date;
  const restores = replaceDate(() => loop.place?.wallClock() ?? now());

  function route<A extends unknown[]>(
    object: object,
    name: string,
    fake: (place: Place, args: A, real: () => unknown) => unknown,
  ): void {
    const routed = new Proxy(Reflect.get(object, name), {
      apply(call: (...args: A) => unknown, _, args: A): unknown {
        const real = (): unknown => call.apply(object, args);
        return loop.place ? fake(loop.place, args, real) : real();
      },
    });
    restores.push(replace(object, name, routed));
  }

  route(performance, "now", ({ clock }) => clock.now());
  route(Math, "random", ({ random }) => random());
  for (const api of [crypto, nodeCrypto]) route(api, "randomUUID", uuid);
  route(crypto, "getRandomValues", (at, [x]: [ArrayBufferView]) => fill(at, x));
  route(
    nodeCrypto,
    "randomBytes",
    (place, [size, callback]: [number, unknown], real) =>
      callback ? real() : fill(place, Buffer.alloc(size)),
  );
  for (const name of SUBTLE) {
    route(
      crypto.subtle,
      name,
      (place, _, real) => loop.compute(place, Promise.resolve(real())),
    );
  }
  for (const api of [globalThis, timers]) {
    route(api, "setTimeout", timer(false));
    route(api, "setInterval", timer(true));
    for (const name of ["clearTimeout", "clearInterval", "clearImmediate"]) {
      route(
        api,
        name,
        (_, [one]: [unknown], real) =>
          one instanceof Timer ? one.cancel() : real(),
      );
    }
  }
  route(promises, "setTimeout", sleep);
  // An immediate also fires after a crash, as devts uses one to reset process-wide state.
  route(
    globalThis,
    "setImmediate",
    (place, [call, ...args]: [Callback, ...unknown[]]) => {
      const immediate = new Timer();
      const bound = AsyncLocalStorage.bind(() => call(...args));
      immediate.cancel = loop.soon(place, bound);
      return immediate;
    },
  );
  route(AbortSignal, "timeout", ({ clock }, [time]: [number]) => {
    const controller = new AbortController();
    const reason = new DOMException("Signal timed out.", "TimeoutError");
    clock.after(time, () => controller.abort(reason));
    return controller.signal;
  });
  route(globalThis, "fetch", () => {
    loop.escaped ??= "fetch()";
    return Promise.reject(new TypeError("Cannot fetch in a simulation"));
  });
  syncBuiltinESMExports();
  return {
    [Symbol.dispose](): void {
      for (const restore of restores) restore();
      syncBuiltinESMExports();
    },
  };
}

function timer(
  repeats: boolean,
): (place: Place, args: [Callback, number?, ...unknown[]]) => Timer {
  return ({ clock }, [call, delay, ...args]) => {
    const timer = new Timer();
    const fire = AsyncLocalStorage.bind(() => {
      if (repeats) timer.start();
      call(...args);
    });
    // As in the runtimes, a delay out of their range is 1 ms.
    const time = Number(delay) >= 1 && Number(delay) < 2 ** 31 ? delay : 1;
    timer.start = () => timer.cancel = clock.after(Number(time), fire);
    return timer.refresh();
  };
}

function sleep(
  place: Place,
  [delay = 1, value, options]: [number?, unknown?, { signal?: AbortSignal }?],
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const signal = options?.signal;
    const abort = (): void =>
      reject(new DOMException("The operation was aborted", "AbortError"));
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort, { once: true });
    timer(false)(place, [() => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    }, delay]);
  });
}

function uuid({ random }: Place): string {
  return "xxxxxxxx-xxxx-4xxx-9xxx-xxxxxxxxxxxx"
    .replace(/x/g, () => Math.floor(16 * random()).toString(16));
}

function fill({ random }: Place, view: ArrayBufferView): ArrayBufferView {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  for (let at = 0; at < bytes.length; at++) bytes[at] = 256 * random();
  return view;
}
