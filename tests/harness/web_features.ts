/**
 * Sessions, a strict rate limit and documents, for this version and the one before. Run with the address of another node,
 * it starts the voter "old", and exits at the end of its input.
 */
import { createNode, type Node } from "@devts/devts";
import { type Documents, documents } from "@devts/devts/documents";
import { type RateLimit, rateLimit } from "@devts/devts/rate-limit";
import { type Sessions, sessions } from "@devts/devts/sessions";
import { memoryStorage } from "@devts/devts/storage";

/** The rule of the limit. */
export const RULE = { limit: 3, window: 3_600_000 };

/** One of three voters. */
export interface WebServer extends AsyncDisposable {
  readonly node: Node;
  readonly logins: Sessions;
  readonly limit: RateLimit;
  readonly texts: Documents;
  readonly ready: Promise<unknown>;
}

/** Starts a voter. Others can call its features, and ask for the port of its WebSockets. */
export async function webServer(
  id: string,
  ...entries: readonly string[]
): Promise<WebServer> {
  const node = createNode({ cluster: "web", id, logLevel: "error" });
  const voters = ["a", "b", "old"];
  const stored = { voters, storage: memoryStorage() };
  const logins = node.use("logins", sessions(stored));
  const limit = node.use("limit", rateLimit({ ...RULE, voters }));
  const texts = node.use("texts", documents(stored));
  const ready = Promise.all([logins.ready, limit.ready, texts.ready]);
  const local = { hostname: "127.0.0.1", port: 0, onListen() {} };
  const server = Deno.serve(local, (request) => {
    const { socket, response } = Deno.upgradeWebSocket(request);
    texts.connect(new URL(request.url).pathname.slice(1), socket);
    return response;
  });
  node.on("take", (key) => limit.take(String(key)));
  node.on("session", (id) => logins.get(String(id)));
  node.on("port", () => ready.then(() => server.addr.port));
  await node.listen("tcp://127.0.0.1:0");
  await node.join(...entries);
  const close = async (): Promise<void> => {
    await node.close();
    await server.shutdown();
  };
  return { node, logins, limit, texts, ready, [Symbol.asyncDispose]: close };
}

if (import.meta.main) {
  await webServer("old", ...Deno.args);
  await Array.fromAsync(Deno.stdin.readable);
  Deno.exit();
}
