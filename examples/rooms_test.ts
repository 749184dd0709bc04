import { assert, assertEquals } from "@std/assert";
import { findChromium, openPage } from "./_chromium.ts";
import { Servers } from "./_servers.ts";

type Line = [key: string, line: { id: string; name: string; text: string }];

/** Somebody who looks at a room all the time. Goes on at the next server if one fails. */
class Visitor implements Disposable {
  /** Lines on the page. */
  lines: Line[] = [];
  readonly #servers: Servers;
  readonly #room: string;
  #source: EventSource;

  constructor(servers: Servers, room: string) {
    this.#servers = servers;
    this.#room = room;
    this.#source = this.#connect(1);
  }

  #connect(id: number): EventSource {
    const url = this.#servers.url(id, `/${this.#room}/events`);
    const source = new EventSource(url);
    source.addEventListener("start", ({ data }) => {
      this.lines = JSON.parse(data);
    });
    source.addEventListener("line", ({ data }) => {
      this.lines.push(JSON.parse(data));
    });
    source.onerror = () => {
      source.close();
      this.#source = this.#connect(id % 3 + 1);
    };
    return source;
  }

  [Symbol.dispose](): void {
    this.#source.close();
  }
}

/** Returns all lines of a room. */
async function historyOf(servers: Servers, room: string): Promise<Line[]> {
  const all: Line[] = [];
  for (;;) {
    const before = all[0] ? `?before=${encodeURIComponent(all[0][0])}` : "";
    const response = await servers.fetch(`/${room}/lines${before}`);
    const lines: Line[] = await response.json();
    if (lines.length === 0) return all;
    all.unshift(...lines);
  }
}

const ROOMS = ["lobby", "kitchen", "garden"];
const chromium = findChromium();

Deno.test("rooms.ts loses no line while its servers are killed, stopped and restarted", async () => {
  await using servers = new Servers("rooms.ts");
  const accepted: string[] = [];
  let isOver = false;
  /** Somebody who says one line after the other. */
  const speak = async (name: string, room: string): Promise<void> => {
    for (let i = 0; !isOver || i < 10; i++) {
      const id = `${room} ${name} ${i}`;
      const response = await servers.fetch(`/${room}/lines`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ id, name, text: `${i}` }),
      });
      assertEquals(response.status, 204);
      accepted.push(id);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  };
  const visitors = ROOMS.map((room) => new Visitor(servers, room));
  const speakers = ROOMS.flatMap((room) =>
    ["ada", "bob"].map((name) => speak(name, room))
  );
  await servers.trouble(async (id) => {
    await Promise.all(ROOMS.map((room) => servers.get(id, `/${room}/lines`)));
  });
  isOver = true;
  await Promise.all(speakers);
  for (const [i, room] of ROOMS.entries()) {
    const history = await historyOf(servers, room);
    const ids = history.map(([, { id }]) => id);
    const expected = accepted.filter((id) => id.startsWith(room));
    assertEquals(ids.toSorted(), expected.toSorted());
    for (const name of ["ada", "bob"]) {
      const own = (all: string[]) => all.filter((id) => id.includes(name));
      assertEquals(own(ids), own(expected));
    }
    const visitor = visitors[i];
    assert(visitor);
    while (visitor.lines.at(-1)?.[0] !== history.at(-1)?.[0]) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    assertEquals(visitor.lines, history.slice(-visitor.lines.length));
    visitor[Symbol.dispose]();
  }
});

Deno.test({
  name: chromium === null
    ? "the page of rooms.ts works (skipped: there is no Chromium)"
    : "the page of rooms.ts sends lines, and shows those of others",
  ignore: chromium === null,
  async fn() {
    assert(chromium !== null);
    await using servers = new Servers("rooms.ts");
    await servers.fetch("/lobby/lines");
    await using ada = await openPage(chromium, servers.url(1, "/lobby"));
    await using bob = await openPage(chromium, servers.url(2, "/lobby"));
    const form = "document.forms[0]";
    await ada.until(`document.readyState === "complete" &&
      (${form}.name.value = "ada") &&
      (${form}.text.value = "hello") && (${form}.requestSubmit(), true)`);
    const shows = (line: string) =>
      `document.querySelector("li")?.textContent === "${line}"`;
    await Promise.all([
      ada.until(shows("ada: hello")),
      bob.until(shows("ada: hello")),
    ]);
  },
});
