/**
 * The files of version 0.3.0 still open. Three nodes wrote them, with objects, jobs, sessions, a rate
 * limit and a document. Those of `closed/` shut down cleanly. Those of `killed/` got SIGKILL, so their
 * rows are in write-ahead logs.
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { type Documents, documents } from "@devts/devts/documents";
import { type Jobs, jobs } from "@devts/devts/jobs";
import { type Objects, objects } from "@devts/devts/objects";
import { type RateLimit, rateLimit } from "@devts/devts/rate-limit";
import { type Sessions, sessions } from "@devts/devts/sessions";
import { sqlite } from "@devts/devts/storage/sqlite";
import { WebsocketProvider } from "y-websocket";
import * as Y from "yjs";
import { CENTURY, checkRooms, Room, unpack } from "../harness/_stored.ts";

const VOTERS = ["app-0", "app-1", "app-2"];

interface Server {
  readonly node: Node;
  readonly rooms: Objects<Room>;
  readonly mails: Jobs<{ to: string }, string>;
  readonly logins: Sessions;
  readonly limit: RateLimit;
  readonly texts: Documents;
}

function serverOf(id: string, folder: string): Server {
  const node = createNode({ cluster: "compat", id, logLevel: "error" });
  const data = { voters: VOTERS, storage: sqlite(`${folder}/${id}.db`) };
  const keep = { attempts: 1, keep: CENTURY, keepFailed: CENTURY };
  return {
    node,
    rooms: node.use("rooms", objects(Room, data)),
    mails: node.use(
      "mails",
      jobs<{ to: string }, string>({ ...data, ...keep }),
    ),
    logins: node.use("sessions", sessions(data)),
    limit: node.use("limit", rateLimit({ ...data, limit: 3, window: 60_000 })),
    texts: node.use("texts", documents(data)),
  };
}

async function checkJobs({ mails }: Server): Promise<void> {
  assertEquals(await mails.result("done"), "sent to ada");
  const failed = await mails.get("failed");
  assertEquals([failed?.state, failed?.data], ["failed", { to: "nobody" }]);
  assertStringIncludes(failed?.error ?? "", "no such address");
  const begun = Date.now();
  const order: string[] = [];
  const scheduled = Promise.withResolvers<void>();
  await using _worker = mails.work(async ({ to }, { id }) => {
    if (to !== "tick") order.push(to);
    else if (((await mails.get(id))?.added ?? 0) > begun) scheduled.resolve();
    return to;
  }, { concurrency: 1 });
  await Promise.all([mails.result("low"), scheduled.promise]);
  assertEquals(order, ["high", "low"]);
  assertEquals((await mails.get("late"))?.state, "waiting");
}

/** Opens the document "notes" as a browser does, and returns its text. */
async function textOf({ texts }: Server): Promise<string> {
  await using web = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => {
      const { socket, response } = Deno.upgradeWebSocket(request);
      texts.connect("notes", socket);
      return response;
    },
  );
  const doc = new Y.Doc();
  const url = `ws://127.0.0.1:${web.addr.port}`;
  const provider = new WebsocketProvider(url, "notes", doc, {
    disableBc: true,
  });
  await new Promise((resolve) => provider.once("sync", resolve));
  const text = doc.getText("text").toString();
  provider.destroy();
  doc.destroy();
  return text;
}

for (const kind of ["closed", "killed"]) {
  Deno.test(`the files of ${kind} nodes of 0.3.0 have all objects, jobs, sessions and documents`, async () => {
    await using stack = new AsyncDisposableStack();
    const folder = await unpack(`objects_1/${kind}`, stack);
    const servers = VOTERS.map((id) => serverOf(id, folder));
    stack.defer(async () => {
      await Promise.all(servers.map(({ node }) => node.close()));
    });
    const addresses: string[] = [];
    for (const { node } of servers) {
      const address = await node.listen("tcp://127.0.0.1:0");
      await node.join(...addresses);
      addresses.push(address);
    }
    await Promise.all(
      servers.flatMap(({ node: _, ...features }) =>
        Object.values(features).map(({ ready }) => ready)
      ),
    );
    const [first, , last] = servers;
    assert(first && last);
    await checkRooms(last);
    await checkJobs(last);
    const session = { user: "ada", cart: { tea: 2 } };
    assertEquals(await last.logins.get("kept"), session);
    assertEquals(await last.logins.get("ended"), null);
    assertEquals((await last.limit.take("bob")).isAllowed, true);
    assertEquals(await textOf(first), "Grüße from an earlier version");
  });
}
