/** The ledger, for the tests in other folders. */
export { useLedger } from "../apps/ledger.ts";
export type { Entry } from "../apps/ledger/accounts.ts";
