/** A small application on plain events, whose seeds take milliseconds. */
import type { Node } from "@devts/node";
import { assertRejects } from "@std/assert";
import { SimulationError } from "./error.ts";
import { simulateApp } from "./simulate_app.ts";
import type { AppReport, SimulateAppOptions } from "./types.ts";

/** The options of a test. Its application is its node, with its view of `env`. */
export type Options<Env> = Partial<
  SimulateAppOptions<{ node: Node; env: Env }, Env, unknown, undefined>
>;

export function simulate<Env = undefined>(
  options: Options<Env> = {},
): Promise<AppReport> {
  return simulateApp({
    setup: (node, { env }) => ({ node, env }),
    run: (sim) => sim.request("ping p1", () => {}),
    check() {},
    seeds: 3,
    log() {},
    ...options,
  });
}

export function failureOf<Env = undefined>(
  options: Options<Env>,
): Promise<SimulationError> {
  return assertRejects(
    () => simulate({ seeds: 100, ...options }),
    SimulationError,
  );
}

/** Counts the calls that have arrived. */
export class Counter {
  count = 0;

  async add(_id?: string): Promise<void> {
    this.count += await Promise.resolve(1);
  }
}
