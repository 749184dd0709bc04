/** The answers of the dashboard's routes, for tests outside this package. Contains no tests. */
export type { Answers } from "./feature_routes.ts";
