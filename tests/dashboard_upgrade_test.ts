/** The dashboard reads a server of 0.6.0, and says what that cannot show. */
import { assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import type { Answers } from "../devts/inspect/_answers.ts";
import { eventually } from "../node/tests/_support.ts";
import { CommandProcess } from "./harness/command_process.ts";
import { sharedCheckoutOf } from "./harness/released.ts";

const PROGRAM = new URL("./harness/dashboard_program.ts", import.meta.url);
const root = await sharedCheckoutOf("0.6.0");

class Server extends CommandProcess {
  constructor() {
    const config = `${root?.pathname}deno.json`;
    super([Deno.execPath(), "run", "-A", "--config", config, PROGRAM.pathname]);
  }

  async address(): Promise<string> {
    return String((await this.command("address", null)).result);
  }
}

Deno.test({
  name: "the dashboard shows a server of 0.6.0",
  ignore: root === null,
}, async (test) => {
  await using server = new Server();
  await using node = createNode({ cluster: "shop", logLevel: "none" });
  await node.join(await server.address());
  const credential = "0123456789abcdef";
  const handler = inspect(node, {
    credential,
    redact: (name, value) => name === "email" ? "***" : value,
  });
  const headers = { authorization: `Bearer ${credential}` };
  const get = (path: string): Promise<Response> =>
    handler(new Request(`http://localhost/${path}`, { headers }));
  async function read<R extends keyof Answers>(
    route: R,
    query: string,
  ): Promise<Answers[R]> {
    const response = await get(`${route}?${query}`);
    const body = await response.text();
    assertEquals(response.status, 200, body);
    return JSON.parse(body);
  }
  await eventually(async () => {
    const response = await get("ui.letters?name=sales&id=audit");
    return response.ok && (await response.json()).next === "25";
  });

  await test.step("dead letters end after the first page", async () => {
    const { items, note = "" } = await read(
      "ui.letters",
      "name=sales&id=audit&after=25",
    );
    assertEquals(items, []);
    assertMatch(note, /0\.6\.0/);
  });

  await test.step("runs have one page, and no filter", async () => {
    const query = "name=checkout&state=failed";
    const { items, next, note = "" } = await read("ui.runs", query);
    assertEquals([items.length, next], [20, null]);
    assertMatch(note, /0\.6\.0/);
    assertEquals((await get(`ui.runs?${query}&filter=a=b`)).status, 503);
  });

  await test.step("a Map that cannot be redacted is hidden", async () => {
    assertEquals(
      (await read("ui.run", "name=checkout&id=o1")).input,
      "(hidden)",
    );
  });

  await test.step("jobs have all pages, and their last error", async () => {
    const query = "name=mails&state=failed";
    const first = await read("ui.jobs", query);
    const second = await read("ui.jobs", `${query}&after=${first.next}`);
    const ids = [...first.items, ...second.items].map(({ id }) => id);
    assertEquals([ids.length, new Set(ids).size, second.next], [30, 30, null]);
    const { error, failures } = await read("ui.job", "name=mails&id=o1");
    assertMatch(error, /no mailbox/);
    assertEquals(failures, []);
  });

  await test.step("an object has its rows, but no details", async () => {
    const { rows, details } = await read("ui.object", "name=orders&id=o1");
    assertEquals([rows, details], [[["stage", '"placed"']], null]);
  });
});
