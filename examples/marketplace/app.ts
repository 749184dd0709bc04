/** Starts the marketplace on a node, for the server and for the tests. */
import type { Node } from "@devts/devts";
import { type App, mount } from "@devts/devts/define";
import { createTables } from "./db/tables.ts";
import type { Env } from "./env.ts";
import * as features from "./features/mod.ts";

/** The handles of all features, such as `orders` and `checkout`. */
export type Marketplace = App<typeof features>;

export async function startMarketplace(
  node: Node,
  env: Env,
): Promise<Marketplace> {
  await createTables(env.db);
  const app = mount(node, features, { env });
  await node.start();
  await app.nightly.schedule("payouts", "0 2 * * *", { data: null });
  return app;
}
