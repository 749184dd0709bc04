/** Lets the errors of a feature that `mount` has added arrive as the classes that the application has declared. */
import {
  classNameOf,
  isKnownName,
  restoreClass,
} from "../common/error_fields.ts";
import { quoted } from "../common/options.ts";
import { warnOnce } from "../common/warnings.ts";
import type { Logger } from "../types.ts";

/** The prototypes of the declared error classes of a node, by their names. */
export type ErrorClasses = ReadonlyMap<string, object>;

interface Feature {
  readonly logger: Logger;
}

interface Declared {
  readonly classes: ErrorClasses;
  /** Returns the option `matchByKey` of the class with a name. */
  readonly matchesByKey: (name: string) => boolean;
}

/** Each feature has a logger of its own, and many of its parts get nothing else of its scope. */
const features = new WeakMap<Logger, Declared>();

/** Declares the error classes of a feature. The features inside it get none. */
export function declareErrors({ logger }: Feature, declared: Declared): void {
  features.set(logger, declared);
}

/** Gives the copy of an error and its causes their declared classes. Other errors stay as they are. */
export function withClass<E>(feature: Feature, error: E): E {
  const declared = features.get(feature.logger);
  if (!declared || !(error instanceof Error)) return error;
  const name = classNameOf(error);
  if (name === undefined) return error;
  const prototype = declared.classes.get(name);
  if (prototype) restoreClass(error, prototype, declared.matchesByKey);
  else if (name !== "" && !isKnownName(name)) {
    warnOnce(
      feature,
      `class ${name}`,
      `an error named ${
        quoted(name)
      } has arrived without its class, so \`instanceof\` is false for it; pass the class to define.errors(), and that to mount()`,
    );
  }
  withClass(feature, error.cause);
  return error;
}
