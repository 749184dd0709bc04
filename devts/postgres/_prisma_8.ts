/** A client of Prisma 8 for a contract with one model. */
import {
  defineContract,
  postgres15,
  postgresDriver,
} from "@prisma/orm-postgres/contract-builder";
import prisma, { type PostgresClient } from "@prisma/orm-postgres/runtime";
import type pg from "pg";

const contract = defineContract(
  { requiredCapabilities: [...postgres15, ...postgresDriver] },
  ({ field, model, type }) => ({
    models: {
      Sale: model("Sale", {
        fields: { item: field.column(type.String()).id() },
      })
        .sql({ table: "sales" }),
    },
  }),
);

export type Prisma8 = PostgresClient<typeof contract>;
export type Prisma8Transaction = Parameters<
  Parameters<Prisma8["transaction"]>[0]
>[0];

/** Returns a client with a pool of its own, or with this one. */
export function prisma8(source: string | pg.Pool, max = 10): Prisma8 {
  return typeof source === "string"
    ? prisma({ contract, url: source, poolOptions: { max } })
    : prisma({ contract, pg: source });
}

/** Runs a statement on a client or in a transaction. */
export function runIn(
  scope: Prisma8 | Prisma8Transaction,
  text: string,
): Promise<unknown> {
  const template = Object.assign([text], { raw: [text] });
  const plan = scope.raw.sql(template).affectedCount().build();
  return ("runtime" in scope ? scope.runtime() : scope).execute(plan);
}
