/** The rules of the clock by which ids expire. Each check finds a planted fault. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { type ObjectTable, servedAt } from "./table.ts";
import { Uptime } from "./uptime.ts";
import { decodeTable, encodeTable } from "../wire/object_table.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const START = 1_000 * HOUR;

/** The owners of a feature, one after the other. */
class Feature {
  now = START;
  isAlive = true;
  current: ObjectTable = {
    id: "",
    number: 1,
    copies: 1,
    hosts: ["a#1"],
    partitions: [{
      owner: "a#1",
      epoch: 1,
      copies: ["a#1"],
      next: null,
      last: "",
    }],
    served: servedAt(START),
  };
  readonly #Class: typeof Uptime;
  #uptime: Uptime;

  constructor(Class: typeof Uptime) {
    this.#Class = Class;
    this.#uptime = this.#open();
  }

  run(time: number): void {
    for (const end = this.now + time; this.now < end;) {
      this.now += 1_000;
      this.#uptime.check();
    }
  }

  restart(outage: number): void {
    this.current = decodeTable(
      encodeTable(this.#uptime.amend(this.current, this.current)),
    );
    this.now += outage;
    this.#uptime = this.#open();
  }

  knows(added: number, window = 10 * MINUTE): boolean {
    const due = added + window;
    return due > this.now || this.#uptime.left(due, this.now) > 0;
  }

  change(): Promise<boolean> {
    return Promise.resolve(false);
  }

  #open(): Uptime {
    const now = (): number => this.now;
    const clock = { now, after: () => () => {}, soon() {} };
    const scope = { clock, wallClock: now, signal: AbortSignal.abort() };
    const uptime = new this.#Class(
      { scope, table: this, owned: new Map() },
      {
        isAlive: () => this.isAlive,
        runsApart: () => false,
        hostsOf: (entry) => entry,
      },
    );
    uptime.acquired();
    uptime.check();
    return uptime;
  }
}

const RULES: Record<
  string,
  [check: (feature: Feature) => void, code: string, fault: string]
> = {
  "a second outage does not use up the grace period": [
    (feature) => {
      feature.restart(HOUR);
      feature.restart(4 * MINUTE);
      feature.run(9 * MINUTE);
      assert(feature.knows(START));
    },
    "rest + passed",
    "passed",
  ],
  "a grace period ends after 10 minutes": [
    (feature) => {
      feature.restart(2 * HOUR);
      feature.run(10 * MINUTE);
      assert(!feature.knows(START, HOUR));
    },
    "passed, MAX_GRACE",
    "passed",
  ],
  "ids age between outages": [
    (feature) => {
      for (let i = 0; i < 10; i++) {
        assert(feature.knows(START));
        feature.restart(HOUR);
        feature.run(MINUTE);
      }
      assert(!feature.knows(START));
    },
    "last.expired + passed",
    "last.expired",
  ],
  "an outage keeps only the ids that had not expired": [
    (feature) => {
      feature.isAlive = false;
      feature.run(HOUR);
      assertEquals(
        [feature.knows(START), feature.knows(START - HOUR)],
        [true, false],
      );
    },
    "due <= expired",
    "false",
  ],
  "a stopped process notices that before any id expires": [
    (feature) => {
      feature.now += HOUR;
      assert(feature.knows(START));
    },
    "isStale && ",
    "false && ",
  ],
  "a record from the future hides no outage": [
    (feature) => {
      feature.restart(-5 * HOUR);
      feature.restart(HOUR);
      assert(feature.knows(START - 5 * HOUR));
    },
    "now + MAX_SKEW",
    "Infinity",
  ],
};

for (const [name, [check, code, fault]] of Object.entries(RULES)) {
  Deno.test(name, () => check(new Feature(Uptime)));
  const [file, folder] = ["uptime.ts", "node/objects/placement/"];
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { file, code, fault, folder },
    [file],
    (mutant) => {
      assertThrows(() =>
        check(new Feature(Object.assign({ Uptime }, mutant).Uptime))
      );
    },
  ));
}
