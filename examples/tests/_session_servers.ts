/**
 * Program of `sessions_test.ts`: a server of Express and one of Hono, which share their sessions with
 * two other processes. Both keep a cart in the session.
 *
 * @module
 */
import process from "node:process";
import { createNode, exitOnSignal } from "@devts/devts";
import { expressSessionStore } from "@devts/devts/adapters/express-session";
import { honoSessionStore } from "@devts/devts/adapters/hono-sessions";
import { inspect } from "@devts/devts/inspect";
import { sessions } from "@devts/devts/sessions";
import { sqlite } from "@devts/devts/storage/sqlite";
// @ts-types="@types/express-session"
import session from "express-session";
import { Hono } from "hono";
import { expressApp, honoApp } from "./_session_apps.ts";

const [id = "1", ports = "8000"] = process.argv.slice(2);
const voters = ["1", "2", "3"];
const addresses = voters.map((id) => `tcp://127.0.0.1:${+ports + 10 + +id}`);
const node = createNode({ cluster: "sessions", id });
const released = Promise.withResolvers<void>();
exitOnSignal(node, { timeout: 60_000, before: () => released.promise });
const storage = sqlite(`sessions-${id}.db`);
const all = node.use("sessions", sessions({ voters, storage }));

/** Slow requests wait here. */
const slow = { count: 0, gate: Promise.withResolvers<void>() };
async function wait(): Promise<void> {
  slow.count++;
  await slow.gate.promise;
}

const app = expressApp(expressSessionStore(all, session.Store), wait);

const hono = new Hono();
hono.get("/slow", (context) => context.json(slow.count));
hono.get("/continue", (context) => {
  slow.gate.resolve();
  slow.gate = Promise.withResolvers();
  return context.text("");
});
hono.get("/release", (context) => {
  released.resolve();
  return context.text("");
});
const health = inspect(node);
hono.get("/ready", ({ req }) => health(req.raw));
hono.route("/", honoApp(honoSessionStore(all), wait));

await node.listen(addresses[+id - 1] ?? "");
await node.join(...addresses);
await all.ready;
const hostname = "127.0.0.1";
app.listen(+ports + +id, hostname, () => {
  Deno.serve({ hostname, port: +ports + 20 + +id, onListen() {} }, hono.fetch);
  console.log("ready");
});
