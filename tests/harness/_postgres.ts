/** The PostgreSQL of the tests, for benchmarks. */
export {
  PgBouncer,
  Postgres,
  POSTGRES_BIN,
  sql,
} from "../../devts/postgres/_server.ts";
