import { assert, assertEquals } from "@std/assert";
import { WebsocketProvider } from "y-websocket";
import { Doc } from "yjs";
import { findChromium, openPage } from "./_chromium.ts";
import { Servers } from "./_servers.ts";

const chromium = findChromium();
const NAMES = ["ada", "bob"];

/** Serves the page of `_editor_page.ts`, and gets the copy of the text that each page has. */
class Pages implements AsyncDisposable {
  /** Copies of the text, by the name of the person who types. */
  readonly texts = new Map<string, string>();
  isTyping = true;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  #changed = Promise.withResolvers<void>();

  constructor(script: string) {
    const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
    this.#server = Deno.serve(options, async (request) => {
      const { pathname } = new URL(request.url);
      if (request.method === "POST") {
        this.texts.set(pathname.slice(1), await request.text());
        this.#changed.resolve();
        return new Response(this.isTyping ? "type" : "stop");
      }
      if (pathname === "/page.js") {
        const headers = { "content-type": "text/javascript" };
        return new Response(script, { headers });
      }
      const html =
        `<!doctype html><script type="module" src="page.js"></script>`;
      return new Response(html, { headers: { "content-type": "text/html" } });
    });
  }

  url(name: string, servers: readonly string[]): string {
    const query = servers.map((url) => `server=${encodeURIComponent(url)}`);
    const { port } = this.#server.addr;
    return `http://127.0.0.1:${port}/?name=${name}&${query.join("&")}`;
  }

  /** Waits until a condition holds for the text of each page. */
  async until(condition: (text: string) => boolean): Promise<void> {
    const isTrue = (name: string) => condition(this.texts.get(name) ?? "");
    while (!NAMES.every(isTrue)) {
      this.#changed = Promise.withResolvers();
      await this.#changed.promise;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server.shutdown();
  }
}

/** Returns the number of words that somebody has typed, and fails if one is missing. */
function wordsOf(text: string, name: string): number {
  const words = text.split(" ").filter((word) => word.startsWith(name));
  assertEquals(words, words.map((_, i) => `${name}${i}`));
  return words.length;
}

async function bundlePage(): Promise<string> {
  const { outputFiles } = await Deno.bundle({
    entrypoints: [import.meta.resolve("./_editor_page.ts")],
    platform: "browser",
    write: false,
  });
  return outputFiles?.[0]?.text() ?? "";
}

Deno.test({
  name: chromium === null
    ? "documents.ts keeps a text (skipped: there is no Chromium)"
    : "documents.ts keeps what two pages type at the same time, while each server is killed and stopped",
  ignore: chromium === null,
  // The client of `y-websocket` leaves a timer behind when it is closed.
  sanitizeOps: false,
  sanitizeResources: false,
  async fn() {
    assert(chromium !== null);
    await using servers = new Servers("integrations/documents.ts");
    const urls = [1, 2, 3].map((id) => servers.url(id, "", "ws"));
    for (const id of [1, 2, 3]) await servers.line(id, /^serves on /);
    await using pages = new Pages(await bundlePage());
    await using ada = await openPage(chromium, pages.url("ada", urls));
    await using bob = await openPage(chromium, pages.url("bob", urls));
    const ended = Promise.race([ada.ended, bob.ended]);

    // One of the servers owns the text.
    for (const id of [1, 2, 3]) {
      await Promise.race([goesOn(pages), ended]);
      await servers.signal(id, "SIGKILL");
      await Promise.race([goesOn(pages), ended]);
      servers.start(id);
      await servers.line(id, /^serves on /);
    }
    await servers.trouble((id) => read(servers, id, (text) => text !== ""));
    await Promise.race([goesOn(pages), ended]);
    pages.isTyping = false;
    const counts = NAMES.map((name) =>
      wordsOf(pages.texts.get(name) ?? "", name)
    );
    const isComplete = (text: string): boolean =>
      NAMES.every((name, i) => wordsOf(text, name) >= (counts[i] ?? 0)) &&
      text === pages.texts.get("ada");
    await Promise.race([pages.until(isComplete), ended]);
    await read(servers, 1, (text) => text === pages.texts.get("ada"));
  },
});

/** Connects another client to a server, and waits until a condition holds for its text. */
async function read(
  servers: Servers,
  id: number,
  condition: (text: string) => boolean,
): Promise<void> {
  const doc = new Doc();
  const url = servers.url(id, "", "ws");
  const eve = new WebsocketProvider(url, "notes", doc, { disableBc: true });
  while (!condition(doc.getText("text").toString())) {
    await new Promise((resolve) => doc.once("update", resolve));
  }
  eve.destroy();
}

/** Waits until each page shows some more words of both. */
async function goesOn(pages: Pages): Promise<void> {
  const before = NAMES.map((name) =>
    Math.max(...NAMES.map((page) => wordsOf(pages.texts.get(page) ?? "", name)))
  );
  await pages.until((text) =>
    NAMES.every((name, i) => wordsOf(text, name) > (before[i] ?? 0) + 10)
  );
}
