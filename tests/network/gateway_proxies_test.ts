/** The gateway behind two nginx, the inner of which balances two servers. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { client } from "@devts/devts/client";
import {
  type App,
  Heard,
  readUntil,
  startPair,
  until,
} from "../../devts/gateway/_app.ts";
import { findChromium, openPage } from "../../examples/tests/_chromium.ts";
import {
  hasNginx,
  PASS_HOST,
  startNginx,
} from "../../examples/tests/_nginx.ts";
import { freePort } from "../../tools/runner/_ports.ts";

const chromium = findChromium();
const TABS = 8;
/** The first tab opens the others. Each records what it gets; the last one has an `EventSource`, too. */
const PAGE = `<!doctype html><script type="module">
import { client } from "/api/client.js";
const record = () => ({ states: 0, events: [], statuses: [] });
window.heard = record();
window.room = client("/api").rooms("a");
room.watch({ start: () => heard.states++, event: (line) => heard.events.push(line), status: (now) => heard.statuses.push(now) });
if (opener) opener.tabs.push(window);
else {
  window.tabs = [window];
  window.plain = record();
  window.source = new EventSource("/api/objects/rooms/a/events");
  source.addEventListener("start", () => plain.states++);
  source.addEventListener("event", ({ data }) => plain.events.push(JSON.parse(data)));
  for (let i = 1; i < ${TABS}; i++) open("/?" + i);
}
</script>`;

async function start(recheck: number, settings = PASS_HOST) {
  await using stack = new AsyncDisposableStack();
  const nameOf = ({ headers }: Request): unknown =>
    headers.get("cookie")?.replace("user=", "");
  const apps = await startPair({ nameOf, limits: { recheck } });
  /** The mode of each client's last request. */
  const modes = new Map<string | null, string | null>();
  const hosts = apps.map(({ handler }) => {
    const { addr } = stack.use(
      Deno.serve(
        { hostname: "127.0.0.1", port: 0, onListen() {} },
        (request) => {
          const { pathname, searchParams } = new URL(request.url);
          if (searchParams.has("client")) {
            modes.set(searchParams.get("client"), searchParams.get("mode"));
          }
          if (pathname.startsWith("/api/")) return handler(request);
          // A browser may ask for it late, so it must not reset the cookie of a test.
          if (pathname === "/favicon.ico") return new Response();
          return new Response(pathname === "/empty" ? "" : PAGE, {
            headers: { "content-type": "text/html", "set-cookie": "user=ada" },
          });
        },
      ),
    );
    return `127.0.0.1:${addr.port}`;
  });
  // The web servers wait for the watches, which end with their nodes.
  stack.use(apps);
  const inner = freePort();
  stack.use(await startNginx(inner, hosts, "", settings));
  const outer = freePort();
  stack.use(await startNginx(outer, [`127.0.0.1:${inner}`], "/"));
  return Object.assign(stack.move(), { apps, modes, inner, outer });
}

Deno.test({
  name:
    "behind a proxy that buffers, the client polls, and other readers get each event before the answer ends",
  ignore: !hasNginx,
  async fn(): Promise<void> {
    await using world = await start(600_000);
    const url = `http://127.0.0.1:${world.outer}/api`;
    const headers = { cookie: "user=ada" };
    const room = client<App["handler"]>(url, { headers }).rooms("a");
    // The start of this state passes the buffer, and its end does not.
    await world.apps[0].rooms.get("a").say("x".repeat(10_000));
    const heard = new Heard();
    using _ = { [Symbol.dispose]: room.watch(heard) };
    const plain = await fetch(`${url}/objects/rooms/a/events`, { headers });
    await readUntil(plain, '"]\n\n');
    await heard.is("open");
    for (const line of ["1", "2", "3"]) {
      await room.say(line);
      await readUntil(plain, `data: "ada: ${line}"\n\n`);
      await until(() => heard.events.at(-1) === `ada: ${line}`);
    }
    await plain.body?.cancel();
    assertEquals(
      [heard.states.length, heard.events.length, [
        ...world.modes.values(),
      ]],
      [1, 3, ["poll"]],
    );
  },
});

Deno.test({
  name:
    "keys and ids arrive through a proxy that decodes paths, or are refused",
  ignore: !hasNginx,
  async fn(): Promise<void> {
    await using world = await start(10_000);
    const api = client<App["handler"]>(`http://127.0.0.1:${world.outer}/api`, {
      headers: { cookie: "user=ada" },
    });
    for (const key of ["a/b", "a//b", "/", "a/b/", "ü ?#%2F+&\\"]) {
      await api.rooms(key).say("hi");
      assertEquals(
        await world.apps[0].rooms.get(key).lines(),
        ["ada: hi"],
        key,
      );
      assertEquals(
        await api.sums.result(await api.sums.add([1], { id: key })),
        1,
      );
    }
    await assertRejects(() => api.rooms("a/../b").say("hi"), Error, "a proxy");
  },
});

Deno.test({
  name:
    "in Chromium on plain HTTP, tabs share a connection, renewals lose nothing, and a logout ends all",
  ignore: !hasNginx || chromium === null,
  async fn(): Promise<void> {
    assert(chromium);
    await using world = await start(2_000);
    const { apps, modes } = world;
    await using browser = await openPage(
      chromium,
      `http://app.test:${world.inner}/`,
      [
        "--disable-popup-blocking",
        "--host-resolver-rules=MAP app.test 127.0.0.1, MAP * ~NOTFOUND",
      ],
    );
    /** Waits for a condition in the first tab, whichever tab the browser lists first. */
    const inPage = (condition: string): Promise<void> =>
      browser.until(`(opener ?? window).eval(${JSON.stringify(condition)})`);
    await inPage(
      `!isSecureContext && plain.states && tabs.filter((tab) => tab.heard.states).length === ${TABS}`,
    );
    const lines: string[] = [];
    const requests = (): number => apps[0].handler.counters.requests;
    const before = requests();
    await until(async () => {
      lines.push(`${lines.length}`);
      await apps[0].rooms.get("a").say(`${lines.length - 1}`);
      return requests() > before + 2 * TABS &&
        [...modes.values()].filter((mode) => mode !== "check").length === 1;
    });
    const all = "[plain, ...tabs.map((tab) => tab.heard)]";
    await inPage(
      `${all}.every(({ states, events }) => states === 1 && events.join() === "${lines}")`,
    );
    await inPage(
      "(window.call ??= room.now().then(() => window.isCalled = true), window.isCalled)",
    );
    await inPage('document.cookie = "user=nobody"');
    await inPage(
      'source.readyState === source.CLOSED && tabs.every((tab) => tab.heard.statuses.at(-1) === "closed")',
    );
  },
});

const ALLOW_ALL = `add_header Access-Control-Allow-Origin $http_origin always;
  add_header Access-Control-Allow-Credentials true always;
  add_header Access-Control-Allow-Headers $http_access_control_request_headers always;
  if ($request_method = OPTIONS) { return 204; }`;

for (
  const [name, settings, page, expected] of [
    ["that passes Host, the own page calls", PASS_HOST, "app", "200"],
    ["that passes Host, another origin is refused", PASS_HOST, "wiki", "403"],
    ["that replaces Host, the own page is told the line", "", "app", "403"],
  ] as const
) {
  Deno.test({
    name: `in Chromium on plain HTTP, behind a proxy with open CORS ${name}`,
    ignore: !hasNginx || chromium === null,
    async fn(): Promise<void> {
      assert(chromium);
      await using world = await start(10_000, ALLOW_ALL + settings);
      const urlOf = (host: string): string =>
        `http://${host}.corp.test:${world.inner}`;
      await using browser = await openPage(chromium, `${urlOf(page)}/empty`, [
        "--host-resolver-rules=MAP *.corp.test 127.0.0.1, MAP * ~NOTFOUND",
      ]);
      await browser.until('location.pathname === "/empty"');
      // The client of 0.5.0 sends the first header.
      await browser.until(`(window.call ??= (
        document.cookie = "user=ada; max-age=0", document.cookie = "user=ada; domain=corp.test",
        fetch("${urlOf("app")}/api/objects/rooms/a/say", {
          method: "POST", credentials: "include", body: '["hi"]',
          headers: { "devts-origin": origin, "x-forwarded-host": location.host, "content-type": "application/json" },
        }).then(async (answer) => window.outcome = answer.status + await answer.text())
      ), window.outcome)`);
      const isServed = expected === "200";
      assertEquals(
        await world.apps[0].rooms.get("a").lines(),
        isServed ? ["ada: hi"] : [],
      );
      await browser.until(
        `outcome.startsWith("${expected}") && outcome.includes("${PASS_HOST}") === ${!isServed}`,
      );
    },
  });
}
