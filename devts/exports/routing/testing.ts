/**
 * Tests for routers and memberships without a real network: virtual time, virtual nodes
 * and links, and the test suites that every implementation must pass. Use them for your own
 * implementations too.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/testing";
