/** Gives the handler of a job, a message or a step a context whose functions take definitions. */
import { propertiesOf } from "@devts/node/internal";
import type { Mount, Send } from "./definition.ts";
import { Translator } from "./translator.ts";

/** Calls a handler. `context` is the one that its feature has made. */
export function withContext<C, R>(
  mount: Mount,
  context: object,
  handler: (context: C) => R | PromiseLike<R>,
): R | Promise<R> {
  const translator = new Translator(mount);
  // Each kind of definition declares which of the members its handler gets.
  const own = new Context(mount, context, translator) as C;
  return translator.finish(handler(own));
}

/** Reads the getters of the feature's context only on demand: they are slow, and a read of `signal` has a meaning. */
class Context {
  /** Makes `signal` an own property, which a spread copies. */
  static readonly #SIGNAL: PropertyDescriptor = {
    enumerable: true,
    get(this: Context): unknown {
      return this.#inner.signal;
    },
  };

  [name: string]: unknown;
  readonly #mount: Mount;
  readonly #inner: Readonly<Record<string, unknown>>;
  readonly #translator: Translator;

  constructor(mount: Mount, inner: object, translator: Translator) {
    this.#mount = mount;
    this.#inner = propertiesOf(inner);
    this.#translator = translator;
    for (const name in inner) {
      if (name !== "signal") this[name] = this.#inner[name];
    }
    Object.defineProperty(this, "signal", Context.#SIGNAL);
  }

  get env(): unknown {
    return this.#mount.env;
  }

  get direct(): Mount["direct"] {
    return this.#mount.direct;
  }

  get publish(): Send {
    // Each context has it.
    const send = this.#inner.publish as Send;
    return (...args) => this.#translator.send("publish", args, send);
  }

  get read(): Send {
    return (...args) => this.#translator.send("read", args, () => {});
  }

  get once(): unknown {
    return this.#inner.once;
  }

  get identity(): unknown {
    return this.#inner.identity;
  }

  get identityOf(): unknown {
    return this.#inner.identityOf;
  }
}
