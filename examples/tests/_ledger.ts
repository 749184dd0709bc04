/** The ledger, for the tests in other folders. */
export { type Entry, useLedger } from "../ledger.ts";
