/// <reference lib="dom" />
/**
 * Program of the page that `documents_test.ts` opens: types one word after the other into a text, and
 * shows the test its copy after each.
 *
 * @module
 */
import { WebsocketProvider } from "y-websocket";
import { Doc } from "yjs";

async function main(): Promise<void> {
  const query = new URLSearchParams(location.search);
  const name = query.get("name") ?? "";
  const servers = query.getAll("server");
  const doc = new Doc();
  const text = doc.getText("text");
  const [first = ""] = servers;
  const client = new WebsocketProvider(first, "notes", doc, {
    disableBc: true,
  });
  // Does the work of a load balancer: if a server fails, the next one serves this page.
  client.on("connection-close", () => {
    const next = servers.indexOf(client.serverUrl) + 1;
    client.serverUrl = servers[next % servers.length] ?? "";
  });
  let isTyping = true;
  for (let i = 0;; i++) {
    if (isTyping) text.insert(text.length, `${name}${i} `);
    const response = await fetch(name, { method: "POST", body: `${text}` });
    isTyping = await response.text() === "type";
  }
}

if (typeof document !== "undefined") await main();
