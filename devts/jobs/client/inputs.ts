/** Checks and encodes what an application passes to a queue, by whichever call. `what` starts the message of an error. */
import type { Scope, StandardSchema } from "@devts/node";
import {
  isSameBytes,
  parsed,
  quoted,
  reasonOf,
  refuseUnknown,
  warnOnce,
} from "@devts/node/internal";
import { checkChoice, checkText } from "../../work/attempts/checks.ts";
import type { Payloads } from "../../work/attempts/payloads.ts";
import { checkCron, nextRun, normalize } from "../cron.ts";
import { InvalidData, refusalOf } from "../../work/attempts/errors.ts";
import { parseStored, withMissing } from "../../work/stored_schema.ts";
import {
  checkGroup,
  needsKey,
  type QueueRules,
  SCHEDULE_OPTIONS,
} from "../options.ts";
import { FAILED_OVERHEAD } from "../owner/on_failed.ts";
import { fitInQueue, TOO_MANY_SCHEDULES } from "../owner/schedule.ts";
import type { Schedule } from "../rows.ts";
import type { AddOptions, ScheduleOptions } from "../types.ts";

/** Maximum length of a cron expression, in characters. */
const MAX_CRON = 1_000;

/** The inputs of one queue. */
export class Inputs {
  readonly #scope: Scope;
  readonly #payloads: Payloads;
  readonly #rules: QueueRules;

  constructor(scope: Scope, payloads: Payloads, rules: QueueRules) {
    this.#scope = scope;
    this.#payloads = payloads;
    this.#rules = rules;
  }

  /** Returns the encoded output of the schema. `parsedBy` is the schema whose output the data is already. */
  data(what: string, data: unknown, parsedBy?: StandardSchema): Uint8Array {
    const { schema } = this.#rules;
    try {
      if (schema && schema !== parsedBy) data = parsed(schema, data);
    } catch (error) {
      throw new InvalidData(`${what}its data is invalid: ${reasonOf(error)}`);
    }
    const bytes = this.#encode(what, data);
    if (schema) this.#checkStable(what, schema, bytes);
    return bytes;
  }

  /**
   * Does the same for data that this node only passes on, as from SQL. Its schema may be older than that of the worker,
   * so the fields that it strips stay. `read` returns a new copy of the data, as a schema may change its input.
   */
  relayed(read: () => unknown): Uint8Array {
    const bytes = this.data("", read());
    if (!this.#rules.schema) return bytes;
    const whole = withMissing(this.#payloads.decode(bytes), read());
    try {
      const all = this.#encode("", whole);
      const isSame = isSameBytes(all, bytes) ||
        isSameBytes(this.data("", this.#payloads.decode(all)), bytes);
      return isSame ? all : bytes;
    } catch {
      // The schema has consumed those fields, or they are too long.
      return bytes;
    }
  }

  /** Does the same if no caller would receive a refusal. It then returns the input, so that the worker fails the job. */
  unrefused(input: Uint8Array): Uint8Array {
    try {
      return this.relayed(() => this.#payloads.decode(input.slice()));
    } catch {
      return input;
    }
  }

  /**
   * Returns stored data for a handler. Another deploy may have added the job, so the schema runs again. That changes
   * nothing if this one has: see `#checkStable`.
   *
   * @throws {PermanentError} If the schema refuses it.
   */
  forHandler(bytes: Uint8Array): unknown {
    const { schema } = this.#rules;
    const data = this.#payloads.decode(bytes);
    try {
      return schema ? parseStored(schema, data, true) : data;
    } catch (error) {
      throw refusalOf(`its data is invalid: ${reasonOf(error)}`);
    }
  }

  #encode(what: string, data: unknown): Uint8Array {
    const { onFailed } = this.#rules;
    const max = this.#payloads.max - (onFailed ? FAILED_OVERHEAD : 0);
    const bytes = this.#payloads.encode(data, `${what}its data`, max);
    // The job of `onFailed` has the data one level deeper.
    if (onFailed) {
      this.#payloads.encode({ data }, `${what}its data for onFailed`);
    }
    return bytes;
  }

  /** Stored data comes back as input, at the worker and from an editor. A conversion would then apply twice, and a refusal come too late. */
  #checkStable(what: string, schema: StandardSchema, bytes: Uint8Array): void {
    const why =
      `${what}its schema must accept its own output unchanged, so transform the data in the handler`;
    try {
      const stored = this.#payloads.decode(bytes.slice());
      const again = parseStored(schema, stored, true);
      if (isSameBytes(bytes, this.#payloads.encode(again, "its data"))) return;
    } catch (error) {
      throw new TypeError(
        `${why}: ${
          reasonOf(error)
        }. If a property is undefined, make it optional, as it is not stored`,
      );
    }
    throw new TypeError(why);
  }

  /** @throws {TypeError} If the group of a job is malformed, or the job would escape the rate of its tenant. */
  checkTenant(what: string, { group, key }: AddOptions): void {
    checkGroup(what, group);
    if (key || group === undefined || !needsKey(this.#rules)) return;
    throw new TypeError(
      `${what}\`ratePerKey\` cannot limit a job that has only a \`group\`: give the queue \`ratePerGroup\`, or add the job with a \`key\``,
    );
  }

  /** Warns if a job of a fair queue has no tenant. */
  expectTenant({ group, key }: AddOptions): void {
    if (key || group !== undefined || !this.#rules.fair) return;
    warnOnce(
      this.#scope,
      "tenant",
      'a job of this fair queue has neither `group` nor `key`, so it waits behind all other such jobs, and no limit of a tenant applies to it: pass its tenant as `group`, or a name such as "system" if it has none',
    );
  }

  /** Returns the schedules of the option `schedules`; `null` unless the queue is a definition. */
  declaredSchedules(): Map<string, Schedule> | null {
    const { schedules } = this.#rules;
    if (!schedules) return null;
    const all = new Map(
      Object.entries(schedules).map(([name, { cron, ...options }]) => {
        // Code that has started once must also start after the last time.
        const schedule = this.schedule(name, cron, options, 0);
        if (nextRun(schedule, this.#scope.wallClock()) === null) {
          this.#scope.logger.warn(
            `the schedule ${
              quoted(name)
            } has no time in the future: correct or remove it`,
          );
        }
        return [name, { ...schedule, isDeclared: true }];
      }),
    );
    if (fitInQueue([...all.values()])) return all;
    throw new RangeError(
      `Cannot declare ${all.size} schedules in "${this.#scope.name}": ${TOO_MANY_SCHEDULES}`,
    );
  }

  /** Returns a schedule, which must have a time after `since`. */
  schedule(
    name: string,
    source: string,
    options: Partial<ScheduleOptions<unknown>> & Pick<AddOptions, "group">,
    since = this.#scope.wallClock(),
  ): Schedule {
    const what = `Cannot schedule ${quoted(name)} in "${this.#scope.name}": `;
    refuseUnknown(options, SCHEDULE_OPTIONS);
    const { missed = "once", overlap = "allow" } = options;
    // An empty variable must not mean the time zone of the machine.
    const timeZone = options.timeZone || "UTC";
    checkText(`${what}its name`, name, 1);
    if (typeof source !== "string" || source.length > MAX_CRON) {
      throw new TypeError(
        `${what}its cron expression must be a string such as "30 2 * * *", not ${
          quoted(source)
        }`,
      );
    }
    checkText(`${what}its timeZone`, timeZone, 1);
    checkChoice(`${what}missed`, missed, ["once", "skip"]);
    checkChoice(`${what}overlap`, overlap, ["allow", "skip"]);
    checkCron(source, timeZone, since);
    this.checkTenant(what, options);
    const cron = normalize(source);
    const input = this.#rules.schema &&
      this.#payloads.encode(options.data, `${what}its data`);
    const data = this.data(
      what,
      input ? this.#payloads.decode(input) : options.data,
    );
    return {
      cron,
      source: cron === source ? undefined : source,
      timeZone,
      data,
      ...input && !isSameBytes(input, data) && { input },
      missed,
      overlap,
      group: options.group,
    };
  }
}
