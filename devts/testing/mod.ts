/**
 * Tests applications and custom stores. {@linkcode testClock} lets days pass in a test of objects, jobs, topics or
 * workflows. {@linkcode simulateApp} runs a whole application through crashes, partitions and deploys.
 * {@linkcode simulateStore} checks the reads and writes of a store under such faults.
 *
 * @module
 */
export * from "@devts/node/testing";
export {
  type TestClock,
  testClock,
  type TestClockOptions,
} from "./test_clock.ts";
export { SimulationError } from "./simulation/error.ts";
export { simulateApp } from "./simulation/simulate_app.ts";
export type {
  AppFault,
  AppReport,
  SimulateAppOptions,
  SimulatedDatabase,
  SimulatedServer,
  Simulation,
} from "./simulation/types.ts";
