import { assertEquals } from "@std/assert";
import { withoutPreloads } from "./worker_flags.ts";

Deno.test("withoutPreloads() drops preloads, and keeps flags for warnings and permissions", () => {
  const execArgv = [
    ...["--import", "./otel.mjs", "--no-warnings", "-r", "dotenv/config"],
    ...["--max-old-space-size=512", "--permission", "--allow-fs-read", "/app"],
  ];
  const NODE_OPTIONS =
    '--require="/my --allow-x/apm.js" --disable-warning ExperimentalWarning --loader=tsx';
  assertEquals(withoutPreloads({ execArgv, env: { NODE_OPTIONS, A: "1" } }), {
    execArgv: ["--no-warnings", "--permission", "--allow-fs-read", "/app"],
    env: { NODE_OPTIONS: "--disable-warning ExperimentalWarning", A: "1" },
  });
});

Deno.test("withoutPreloads() keeps the loaders without which Yarn's packages cannot be read", () => {
  const yarn =
    '--require "/my app/.pnp.cjs" --experimental-loader file:///my%20app/.pnp.loader.mjs';
  const env = { NODE_OPTIONS: `${yarn} --import ./otel.mjs` };
  assertEquals(withoutPreloads({ execArgv: [], env }).env.NODE_OPTIONS, yarn);
});
