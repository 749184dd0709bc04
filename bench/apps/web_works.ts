/** The workloads of `bench:apps` whose clients use HTTP or WebSockets. */
import { startPeer } from "../peers/program.ts";
import { askAll, CALLERS, type Servers, timed } from "./servers.ts";
import { DURABLE, type Run, type Work } from "./work.ts";

/** Sessions, chats and documents. */
export const WEB_WORKS: readonly Work[] = [{
  name: "sessions",
  title: "request that changes a session",
  figure: "CPU",
  groups: DURABLE,
  warmUp: 16_000,
  prepare: ({ servers }, stack) => requests(servers, stack, "/"),
}, {
  name: "visits",
  title: "request that reads a session",
  figure: "CPU",
  groups: DURABLE,
  warmUp: 4_000,
  prepare: ({ servers }, stack) => requests(servers, stack, "/look"),
}, {
  name: "chat",
  title: "chat line to 9 clients",
  figure: "CPU",
  groups: ["three", "one"],
  warmUp: 12_000,
  async prepare({ servers }, stack) {
    const ports = await listen(servers, "chat");
    const clients = stack.use(startPeer("apps_visitors.ts"));
    await clients.ask("open", { ports, rooms: CALLERS, visitors: 9 });
    return (count) => timed(() => clients.ask("say", { count }));
  },
}, {
  name: "documents",
  title: "keystroke in 1,000 documents",
  figure: "CPU",
  groups: ["memory"],
  warmUp: 8_000,
  async prepare({ servers }, stack, setup) {
    const ports = await listen(servers, "documents");
    const clients = stack.use(startPeer("apps_clients.ts"));
    const provider = setup === "devts" ? "y-websocket" : "hocuspocus";
    await clients.ask("open", { ports, provider, documents: 1_000 });
    return (count) => timed(() => clients.ask("documents", { count }));
  },
}];

/** Starts a web server in each server, and returns their ports. */
async function listen(servers: Servers, site: string): Promise<string> {
  const answers = await askAll(servers, "listen", { site });
  return answers.map((answer) => answer.number("port")).join(" ");
}

/** Prepares browsers that send requests to a path. */
async function requests(
  servers: Servers,
  stack: AsyncDisposableStack,
  path: string,
): Promise<Run> {
  const ports = await listen(servers, "sessions");
  const clients = stack.use(startPeer("apps_clients.ts"));
  return (count) =>
    timed(() => clients.ask("sessions", { count, ports, path }));
}
