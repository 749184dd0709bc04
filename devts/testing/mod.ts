/**
 * Tests applications and custom stores. {@linkcode testClock} lets days pass in a test of objects, jobs, topics or
 * workflows. {@linkcode simulateStore} runs a store on simulated nodes, with network partitions, crashes and
 * wrong clocks.
 *
 * @module
 */
export * from "@devts/node/testing";
export {
  type TestClock,
  testClock,
  type TestClockOptions,
} from "./test_clock.ts";
