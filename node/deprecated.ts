/**
 * Deprecated exports. Each is an alias, as `deno doc` drops a tag on a re-export. Their types are written out, as
 * `deno doc --lint` refuses `typeof` of a private name.
 */
import * as checks from "./behaviours/option_names.ts";
import * as errors from "./errors.ts";
import * as nodes from "./node.ts";
import type { Logger } from "./types.ts";

/** @deprecated Internal to devts; applications do not need it. */
export type OptionNames<T> = Readonly<Record<keyof T, unknown>>;
/** @deprecated Internal to devts; applications do not need it. */
export const optionsError: <T>(
  error: unknown,
  method: (...args: never[]) => unknown,
  options: unknown,
  names: OptionNames<T>,
) => unknown = checks.optionsError;
/** @deprecated Internal to devts; applications do not need it. */
export const warnOfOptions: (
  scope: { readonly name: string; readonly logger: Logger },
  options: object,
  names: Readonly<Record<string, unknown>>,
) => void = checks.warnOfOptions;
/** @deprecated Internal to devts; applications do not need it. */
export const warnOfUnknown: (
  logger: Logger,
  options: unknown,
  names: Readonly<Record<string, unknown>>,
) => void = checks.warnOfUnknown;
/** @deprecated Internal to devts; applications do not need it. */
export const warnWithLine: (logger: Logger, text: string) => void =
  checks.warnWithLine;
/** @deprecated Internal to devts; applications do not need it. */
export const describeThrown: (error: unknown) => string = errors.describeThrown;
/** @deprecated Internal to devts; applications do not need it. */
export const loggerOf: (node: object) => Logger = nodes.loggerOf;
