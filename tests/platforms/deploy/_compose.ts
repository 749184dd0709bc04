/** Lets Docker Compose read a file of the examples. */
import { assert } from "@std/assert";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { ROOT } from "../../../tools/members.ts";
import { execute, variableOf } from "../_daemons.ts";
import type { Container, Plan, Storage } from "./_plan.ts";

const COMPOSE = `${variableOf("deploy", "ORCHESTRATORS_BIN")}/docker-compose`;

const Server = z.object({
  deploy: z.object({ replicas: z.number() }).default({ replicas: 1 }),
  environment: z.record(z.string(), z.string()),
  "read_only": z.literal(true),
  ports: z.tuple([z.object({ target: z.number() })]),
  volumes: z.array(z.object({ target: z.string() })).max(1).default([]),
  healthcheck: z.object({ test: z.tuple([z.literal("CMD")], z.string()) }),
});
const Database = z.object({
  environment: z.object({
    POSTGRES_USER: z.string(),
    POSTGRES_PASSWORD: z.string(),
  }),
});
const Project = z.object({
  services: z.object({ db: Database.optional() }).catchall(z.unknown()),
});

/** Writes `.env` with the commands in the file's first comment, and returns what Compose makes of both. */
export async function composePlan(storage: Storage): Promise<Plan> {
  await using stack = new AsyncDisposableStack();
  const cwd = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(cwd, { recursive: true }));
  const file = new URL(`examples/deploy/${storage}/compose.yaml`, ROOT);
  await Deno.copyFile(fileURLToPath(file), `${cwd}/compose.yaml`);
  const lines = (await Deno.readTextFile(file)).match(/(?<=^# +)echo .*/gm);
  assert(lines, "The file does not say how to write .env");
  await execute(["sh", "-ec", lines.join("\n")], { cwd });

  const config = [COMPOSE, "-p", "shop", "config", "--format", "json"];
  const json = await execute(config, { cwd, clearEnv: true });
  const { db, ...servers } = Project.parse(JSON.parse(json)).services;
  return {
    containers: Object.entries(servers).flatMap(([name, service]) => {
      const { deploy, environment, ports, volumes, healthcheck } = Server
        .parse(service);
      return Array.from({ length: deploy.replicas }, (): Container => ({
        names: [name],
        env: environment,
        volume: volumes[0]?.target,
        port: ports[0].target,
        readiness: healthcheck.test.slice(1),
        liveness: [],
      }));
    }),
    database: db && {
      host: "db",
      user: db.environment.POSTGRES_USER,
      password: db.environment.POSTGRES_PASSWORD,
    },
  };
}
