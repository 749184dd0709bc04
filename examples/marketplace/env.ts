/** Declares the services that handlers get as `env`. This file imports no feature, so each feature can import it. */
import { define as base } from "@devts/devts/define";
import type { Db } from "./db/tables.ts";
import type { Provider } from "./provider.ts";

export interface Env {
  readonly db: Db;
  readonly provider: Provider;
}

export const define = base.withEnv<Env>();
