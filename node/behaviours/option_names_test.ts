import { assertEquals, assertThrows } from "@std/assert";
import {
  checkFeatureOptions,
  refuseMisspelled,
  warnOfUnknown,
} from "./option_names.ts";

const NAMES = { limit: true, window: true } as const;

/** Returns a logger, and the warnings that it gets, without the lines of the program. */
function newLog() {
  const warnings: string[] = [];
  const warn = (message: string): unknown =>
    warnings.push(message.replace(/ \(see .*\)$/, ""));
  return { warnings, logger: { debug: warn, info: warn, warn, error: warn } };
}

Deno.test("warnOfUnknown() explains names that do not exist, each of them once", () => {
  const { warnings, logger } = newLog();
  for (let i = 0; i < 3; i++) {
    warnOfUnknown(logger, { limt: i, windowMs: 1, max: 2 }, NAMES);
  }
  assertEquals(warnings, [
    "there is no option `limt`: write `limit`",
    "there is no option `windowMs`: write `window`",
    "there is no option `max`, only limit, window",
  ]);
});

Deno.test("programs may pass objects that also have other fields", () => {
  class Settings {
    limit = 5;
    limits = [5];
    port = 80;
  }
  const { warnings, logger } = newLog();
  warnOfUnknown(logger, new Settings(), NAMES);
  warnOfUnknown(logger, Object.create(new Settings()), NAMES);
  checkFeatureOptions({ name: "carts/sessions" }, { currency: 1 }, NAMES);
  assertEquals(warnings, []);
  assertThrows(
    () => checkFeatureOptions({ name: "sessions" }, { currency: 1 }, NAMES),
    TypeError,
    "there is no option `currency`",
  );
});

Deno.test("warnOfUnknown() says what to pass in place of text or a number", () => {
  const { warnings, logger } = newLog();
  for (const options of [undefined, "a", "b", 5_000]) {
    warnOfUnknown(logger, options, NAMES);
  }
  assertEquals(warnings, [
    '"a" has no effect: pass an object with limit, window',
    "5000 has no effect: pass an object with limit, window",
  ]);
});

Deno.test("refuseMisspelled() throws for a name that resembles an option, and reports any other once", () => {
  const { warnings, logger } = newLog();
  const check = (options: object): void =>
    refuseMisspelled("Cannot start", logger, options, NAMES);
  for (const name of ["limt", "Limit", "limits", "limitPerUser"]) {
    assertThrows(
      () => check({ other: 1, [name]: 1 }),
      TypeError,
      `Cannot start: there is no option \`${name}\`: write \`limit\``,
    );
  }
  for (let i = 0; i < 3; i++) check({ limit: 1, max: i });
  assertEquals(warnings, ["there is no option `max`, only limit, window"]);
});

Deno.test("a name that begins with two options gets neither as its hint", () => {
  const names = { keep: true, keepFailed: true };
  assertThrows(
    () => checkFeatureOptions({ name: "a" }, { keepFailedRuns: true }, names),
    TypeError,
    "there is no option `keepFailedRuns`, only keep, keepFailed",
  );
});
