/** The containers that a deploy file asks its orchestrator to run. */
import type { Command } from "../_daemons.ts";

/** A container of the application. */
export interface Container {
  /** The host names that lead to it, also before it is ready. */
  readonly names: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Replaces the `USER` of the image, as in `1000:1000`. */
  readonly user?: string;
  /** The path of its volume. */
  readonly volume: string | undefined;
  /** The port of the shop. */
  readonly port: number;
  /** A command that succeeds in its network once it is ready. */
  readonly readiness: Command;
  /** Commands that must succeed also while it is not ready, or it is restarted. */
  readonly liveness: readonly Command[];
}

/** PostgreSQL with a role, and a database of the same name. */
export interface DatabasePlan {
  readonly host: string;
  readonly user: string;
  readonly password: string;
}

export interface Plan {
  readonly containers: readonly Container[];
  readonly database: DatabasePlan | undefined;
}

export type Storage = "postgres" | "sqlite";
