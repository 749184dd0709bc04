/** Parts of objects that the tests of other packages inspect or hold up. */
export { CATALOGS } from "../../storage/catalog.ts";
export { ColdRows } from "../cold/cold_rows.ts";
export { type Deletion, InventoryClient } from "../inventory/client.ts";
export { inventoryOf } from "../inventory/service.ts";
export { labelRulesOf } from "../labels/label_rules.ts";
export { internalObjects } from "../objects.ts";
export { KeyStore } from "../owner/store/key_store.ts";
export { WriteNumbers } from "../replication/write_numbers.ts";
export { isDamage } from "../../storage/damage.ts";
