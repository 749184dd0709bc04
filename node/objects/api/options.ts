/** Checks the options of `objects()`, which jobs, sessions and other features pass on. */
import { LABEL_OPTIONS, labelRulesOf } from "../labels/label_rules.ts";
import type { OptionNames } from "../../behaviours/option_names.ts";
import {
  checkStorage,
  checkTime,
  quoted,
  UNDEFINED_VOTERS,
} from "../../common/options.ts";
import type { LabelOptions } from "../labels/types.ts";
import type { ClassOptions, ObjectsOptions } from "./types.ts";

/** The names of the options that other features pass on to their objects. */
export const OBJECTS_OPTIONS: OptionNames<ObjectsOptions> = {
  voters: true,
  registers: true,
  coordination: true,
  storage: true,
  copies: true,
  acceptLoss: true,
  timeout: true,
  idle: true,
};

/** The names of all options of `objects()`. */
export const CLASS_OPTIONS: OptionNames<ClassOptions & LabelOptions> = {
  ...OBJECTS_OPTIONS,
  ...LABEL_OPTIONS,
  doneOnReturn: true,
  maxMemory: true,
};

/** Checks all options of `objects()`, and throws like {@linkcode checkObjectsOptions}. */
export function checkClassOptions(
  options: ClassOptions & Partial<LabelOptions>,
): void {
  checkObjectsOptions(options);
  labelRulesOf(options);
  const { doneOnReturn = false, maxMemory = Infinity } = options;
  if (typeof maxMemory !== "number" || !(maxMemory >= 1e6)) {
    throw new RangeError(
      `Cannot use objects: maxMemory must be at least 1,000,000 bytes, not ${
        quoted(maxMemory)
      }`,
    );
  }
  if (typeof doneOnReturn === "boolean") return;
  throw new TypeError(
    `Cannot use objects: doneOnReturn must be true or false, not ${
      quoted(doneOnReturn)
    }`,
  );
}

/**
 * Checks the options of `objects()`, for behaviours that pass them on.
 *
 * @param what Names the behaviour in errors.
 * @throws {TypeError} If they contradict each other.
 * @throws {RangeError} If a number is out of its range.
 */
export function checkObjectsOptions(
  options: ObjectsOptions,
  what = "objects",
): void {
  const { voters, registers, coordination, copies = 3 } = options;
  const given = [voters, registers, coordination]
    .filter((one) => one !== undefined);
  const isUnset = given.length === 0 && "voters" in options;
  if (given.length > 1 || isUnset) {
    const why = isUnset
      ? UNDEFINED_VOTERS
      : "pass one of voters, registers and coordination";
    throw new TypeError(`Cannot use ${what}: ${why}`);
  }
  if (!Number.isInteger(copies) || copies < 1 || copies > 7) {
    throw new RangeError(
      `Cannot use ${what} with ${
        quoted(copies)
      } copies: the number must be 1 to 7`,
    );
  }
  checkStorage(`Cannot use ${what}: `, options.storage);
  const { timeout = 1, idle = 1 } = options;
  checkTime(`Cannot use ${what}: `, "timeout", timeout);
  checkTime(`Cannot use ${what}: `, "idle", idle);
}
