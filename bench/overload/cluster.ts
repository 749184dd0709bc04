/** Three servers with a heap of 256 MiB each, on one of the storages. */
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { Postgres } from "../../tests/harness/_postgres.ts";
import { Child } from "../harness/child.ts";
import { newFolder } from "../harness/folder.ts";
import type { Named, Values } from "../harness/values.ts";

const PROGRAM = new URL("./server.ts", import.meta.url);
const FLAGS = ["-A", "--v8-flags=--max-old-space-size=256"];

export const STORAGES = ["sqlite", "postgres"] as const;
export const WORKS = [
  "calls",
  "jobs",
  "publishes",
  "starts",
  "searches",
] as const;

/** Starts the servers, which end with a stack. */
export async function startServers(
  stack: AsyncDisposableStack,
  storage: typeof STORAGES[number],
  args: Named = {},
): Promise<Child[]> {
  const folder = await newFolder(stack);
  const database = storage === "postgres"
    ? stack.use(await Postgres.start({ fsync: "on" }))
    : null;
  const secret = encodeSecret(createSecret());
  const servers: Child[] = [];
  const join: string[] = [];
  for (const id of ["0", "1", "2"]) {
    const location = database?.url ?? `${folder}/${id}.db`;
    const args = [id, secret, location, ...join.slice(0, 1)];
    const server = stack.use(new Child(PROGRAM, { flags: FLAGS, args }));
    const address = (await server.ask("address")).text("address");
    if (!database) join.push(address);
    servers.push(server);
  }
  await askAll(servers, "prepare", args);
  return servers;
}

export function askAll(
  servers: readonly Child[],
  verb: string,
  args: Named = {},
): Promise<Values[]> {
  return Promise.all(servers.map((server) => server.ask(verb, args)));
}

export function sum(answers: readonly Values[], name: string): number {
  return answers.reduce((sum, answer) => sum + answer.number(name), 0);
}
