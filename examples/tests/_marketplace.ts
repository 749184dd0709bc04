/** The simulation of the marketplace, for the tests in other folders. */
export { simulateMarketplace } from "../marketplace/simulation.ts";
