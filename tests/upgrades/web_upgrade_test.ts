/** Sessions, strict rate limits and documents in one cluster with a node of the previous release. */
import { assert, assertEquals } from "@std/assert";
import { rateLimitStore } from "@devts/devts/adapters/rate-limit";
import { WebsocketProvider } from "y-websocket";
import { Doc } from "yjs";
import { propertiesOf } from "@devts/node/internal";
import { checkoutOf, PREVIOUS } from "../harness/released.ts";
import { RULE, webServer } from "../harness/web_features.ts";

/** Enough keys for each node to own some. */
const KEYS = Array.from({ length: 15 }, (_, i) => `key${i}`);

/** Appends a letter at each server in turn, once the earlier ones have arrived there. */
async function type(name: string, ports: readonly unknown[]): Promise<void> {
  const editors = ports.map((port) =>
    new WebsocketProvider(`ws://127.0.0.1:${port}`, name, new Doc(), {
      disableBc: true,
    })
  );
  for (const [i, { doc }] of [...editors, ...editors].entries()) {
    const text = doc.getText("text");
    while (text.length < i) {
      await new Promise((resolve) => doc.once("update", resolve));
    }
    if (i <= ports.length) text.insert(i, `${i}`);
    else break;
  }
  for (const editor of editors) {
    editor.destroy();
    editor.doc.destroy();
  }
}

const root = await checkoutOf(PREVIOUS);

Deno.test({
  name:
    `sessions, strict limits and documents are shared with a node of ${PREVIOUS}`,
  ignore: root === null,
  // The client of `y-websocket` leaves a timer behind when it is closed.
  sanitizeOps: false,
  sanitizeResources: false,
  async fn() {
    assert(root);
    await using a = await webServer("a");
    await using b = await webServer("b", ...a.node.addresses);
    const program = new URL("web_features.ts", root);
    await Deno.copyFile(
      new URL("../harness/web_features.ts", import.meta.url),
      program,
    );
    await using _old = new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--no-check",
        program.pathname,
        ...a.node.addresses,
      ],
      cwd: root,
      stdin: "piped",
    }).spawn();
    await Promise.all([a.ready, b.ready]);
    const ask = (id: string, name: string, key = ""): Promise<unknown> =>
      b.node.request(id, name, key, { timeout: 60_000 });
    const ports = [await ask("old", "port"), await ask("a", "port")];
    const store = rateLimitStore(b.limit);

    await Promise.all(KEYS.map(async (key) => {
      await ask("old", "take", key);
      await a.limit.take(key);
      const hits = [await store.increment(key), await store.increment(key)];
      assertEquals(hits.map(({ totalHits }) => totalHits), [
        RULE.limit,
        RULE.limit + 1,
      ]);
      assertEquals(
        propertiesOf(await ask("old", "take", key)).isAllowed,
        false,
      );

      await a.logins.create(key, { key }, 1e300);
      assertEquals(await ask("old", "session", key), { key });
      await a.logins.change(key, {}, {}, -2e12);
      assertEquals(await ask("old", "session", key), null);
    }));
    for (const key of KEYS) {
      await type(key, ports);
      const doc = await b.texts.read(key);
      assertEquals(`${doc.getText("text")}`, "012");
    }
  },
});
