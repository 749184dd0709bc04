import { assert } from "@std/assert";
import { type Browser, findChromium, openPage } from "./_chromium.ts";
import { hasNginx, startNginx } from "./_nginx.ts";
import { Servers } from "./_servers.ts";

const NAMES = ["ada", "bob"];
/** The numbers that a page shows for a name, as an expression. */
const numbersOf = (
  name: string,
): string => `[...list.children].map((li) => li.textContent.split(": "))
    .filter(([name]) => name === "${name}").map(([, n]) => +n)`;

/** Logs in, and says 0, 1, 2, …, each once the one before is acknowledged, until `isOver` is set. */
async function speak(page: Browser, name: string): Promise<void> {
  await page.until(`window.login?.hidden === false &&
    (login.name.value = "${name}", login.requestSubmit(), window.isOld = true)`);
  await page.until(`!window.isOld && window.chat?.onsubmit &&
    (window.next = 0, setInterval(() => {
      if (say.disabled || window.isOver) return;
      chat.text.value = next++;
      chat.requestSubmit();
    }, 100))`);
}

const chromium = findChromium();

Deno.test({
  name:
    "two pages of rooms.ts chat through nginx while all servers are killed in turn, and show each line once",
  ignore: chromium === null || !hasNginx,
  async fn() {
    assert(chromium !== null);
    await using servers = new Servers("apps/rooms.ts");
    const [front, ...backs] = [21, 1, 2, 3]
      .map((id) => new URL(servers.url(id, "/lobby")));
    assert(front);
    await servers.ready();
    await using _ = await startNginx(
      +front.port,
      backs.map(({ host }) => host),
    );
    await using ada = await openPage(chromium, front.href);
    await using bob = await openPage(chromium, front.href);
    const both = (expression: string): Promise<unknown> =>
      Promise.all([ada.until(expression), bob.until(expression)]);
    /** Waits until both pages show a new line of each user. */
    const goesOn = async (): Promise<void> => {
      for (const name of NAMES) {
        const newest = `Math.max(-1, ...${numbersOf(name)})`;
        await both(`(window.seen = ${newest}, true)`);
        await both(`${newest} > seen + 1`);
      }
    };
    await Promise.all([speak(ada, "ada"), speak(bob, "bob")]);
    await goesOn();
    // Among the three are the owner of the room, and the servers of both pages.
    for (const id of [1, 2, 3]) {
      await servers.signal(id, "SIGKILL");
      await goesOn();
      servers.start(id);
      await servers.ready();
    }
    await both("(window.isOver = true) && !say.disabled");
    for (const [page, name] of [[ada, "ada"], [bob, "bob"]] as const) {
      // The last line says how many were acknowledged before it.
      await page.until(`(chat.text.value = -next, chat.requestSubmit(), true)`);
      await both(`${numbersOf(name)}.at(-1) < 0`);
      await both(`${numbersOf(name)}.every((n, at, all) =>
        n === (at === all.length - 1 ? -at : at))`);
    }
  },
});
