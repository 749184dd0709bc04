/** Clients that share a connection as the tabs of a browser do. `tests/network/gateway_proxies_test.ts` has real tabs. */
import { assertEquals } from "@std/assert";
import { type App, Heard, startApp, until } from "../gateway/_app.ts";
import { Transport } from "./transport.ts";
import { Watches } from "./watches.ts";

/** A tab with one watch. Its token is the name of its user, a space, and anything. Without one, its requests hang. */
class Tab implements Disposable {
  readonly heard = new Heard();
  readonly #stop: () => void;
  /** Whether its last request only checked its rights. */
  mode = "";
  /** Number of watches in its last request. */
  watches = 0;

  constructor(app: App, public token: string, key: string) {
    const transport = new Transport(`http://${app.node.id}.test`, {
      headers: () =>
        this.token === ""
          ? new Promise(() => {})
          : { authorization: this.token },
      fetch: (url, init) => {
        // After a stall of the machine, it may poll.
        this.mode = url.endsWith("check") ? "check" : "stream";
        this.watches = JSON.parse(String(init.body)).length;
        return app.handler(new Request(url, init));
      },
    });
    this.#stop = new Watches(transport, true).add(
      "rooms",
      key,
      this.heard,
    );
  }

  [Symbol.dispose](): void {
    this.#stop();
  }
}

function start(recheck = 10_000): Promise<App> {
  return startApp({
    limits: { recheck },
    nameOf: ({ headers }) => headers.get("authorization")?.split(" ")[0],
  });
}

/** Opens a tab that is younger than all before it. */
async function open(app: App, token: string, key = "a"): Promise<Tab> {
  const before = Date.now();
  await until(() => Date.now() > before);
  const tab = new Tab(app, token, key);
  await tab.heard.is("open");
  return tab;
}

Deno.test("tabs of one user share a connection, and miss nothing when its tab closes", async () => {
  await using app = await start();
  using first = await open(app, "ada 1");
  using second = await open(app, "ada 2");
  using third = await open(app, "ada 3");
  using other = await open(app, "bob 1");
  const tabs = [second, third, other];
  const lines: string[] = [];
  const talkUntil = (modes: string): Promise<void> =>
    until(async () => {
      lines.push(`${lines.length}`);
      await app.rooms.get("a").say(`${lines.length - 1}`);
      return tabs.map(({ mode }) => mode).join() === modes;
    });
  await talkUntil("check,check,stream");
  await until(() =>
    tabs.every(({ heard }) => heard.events.length >= lines.length)
  );
  first[Symbol.dispose]();
  await talkUntil("stream,check,stream");
  await until(() =>
    tabs.every(({ heard }) => heard.events.length >= lines.length)
  );
  for (const { heard } of tabs) {
    assertEquals(
      [heard.states, heard.events, heard.statuses],
      [[[]], lines, [
        "connecting",
        "open",
      ]],
    );
  }
});

Deno.test("a tab gets nothing by the credentials of another", async () => {
  await using app = await start(1_000);
  using first = await open(app, "ada 1");
  using second = await open(app, "ada 2");
  using third = await open(app, "ada 3", "b");
  await until(() => second.mode === "check" && third.mode === "check");
  second.token = "revoked";
  await second.heard.is("closed 401");
  // The carrier becomes a user who may not watch the key of its guest.
  app.users.get("bob")?.barred.push("b");
  first.token = "bob 1";
  await until(() => third.mode === "stream" && first.heard.states.length === 2);
  await app.rooms.get("a").say("after");
  await app.rooms.get("b").say("still");
  await until(() =>
    first.heard.events.length > 0 && third.heard.events.length > 0
  );
  assertEquals(
    [second.heard.events, third.heard.events, third.heard.states],
    [[], ["still"], [[]]],
  );
});

Deno.test("a guest that cannot renew its lease takes no further event", async () => {
  const recheck = 500;
  await using app = await start(recheck);
  using first = await open(app, "ada 1");
  using second = await open(app, "ada 2");
  const talkUntilFirstHas = (watches: number): Promise<void> =>
    until(async () => {
      await app.rooms.get("a").say(`${Date.now()}`);
      return first.watches === watches;
    });
  await talkUntilFirstHas(2);
  second.token = "";
  const end = Date.now() + recheck;
  await talkUntilFirstHas(1);
  assertEquals(second.heard.events.filter((time) => Number(time) > end), []);
});
