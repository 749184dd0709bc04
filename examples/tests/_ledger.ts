/** The ledger, for the tests in other folders. */
export { useLedger } from "../ledger.ts";
export type { Entry } from "../ledger/accounts.ts";
