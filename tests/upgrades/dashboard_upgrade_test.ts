/** The dashboard reads a server of the previous release. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import type { Answers } from "../../devts/inspect/_answers.ts";
import { eventually } from "../../node/tests/_support.ts";
import { CommandProcess } from "../harness/command_process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/dashboard_program.ts", import.meta.url);
const root = await sharedCheckoutOf(PREVIOUS);
const older = await sharedCheckoutOf("0.6.0");

class Server extends CommandProcess {
  constructor(checkout = root) {
    const config = `${checkout?.pathname}deno.json`;
    super([Deno.execPath(), "run", "-A", "--config", config, PROGRAM.pathname]);
  }

  async address(): Promise<string> {
    return String((await this.command("address", null)).result);
  }
}

Deno.test({
  name: `the dashboard shows a server of ${PREVIOUS}`,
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
    const response = await get("ui.letters?name=sales&id=audit&after=29");
    return response.ok && (await response.json()).items.length === 1;
  });

  await test.step("dead letters have all pages", async () => {
    const query = "name=sales&id=audit";
    const first = await read("ui.letters", query);
    const second = await read("ui.letters", `${query}&after=${first.next}`);
    const all = [...first.items, ...second.items].map(({ data }) => data);
    assertEquals([all.length, new Set(all).size, second.next], [30, 30, null]);
  });

  await test.step("runs have all pages, and a filter", async () => {
    const query = "name=checkout&state=failed";
    const first = await read("ui.runs", query);
    const second = await read("ui.runs", `${query}&after=${first.next}`);
    const ids = [...first.items, ...second.items].map(({ id }) => id);
    assertEquals([ids.length, new Set(ids).size, second.next], [30, 30, null]);
    for (const [shop, count] of [["tea", 25], ["coffee", 0]]) {
      const { items } = await read("ui.runs", `${query}&filter=shop=${shop}`);
      assertEquals(items.length, count);
    }
  });

  await test.step("a Map is redacted", async () => {
    const { input } = await read("ui.run", "name=checkout&id=o1");
    assertEquals(JSON.parse(input), { email: "***" });
  });

  await test.step("jobs have all pages, and their errors", async () => {
    const query = "name=mails&state=failed";
    const first = await read("ui.jobs", query);
    const second = await read("ui.jobs", `${query}&after=${first.next}`);
    const ids = [...first.items, ...second.items].map(({ id }) => id);
    assertEquals([ids.length, new Set(ids).size, second.next], [30, 30, null]);
    const { error, failures } = await read("ui.job", "name=mails&id=o1");
    assertMatch(error, /no mailbox/);
    assertEquals(failures.length, 1);
  });

  await test.step("an object has its rows and its details", async () => {
    const { rows, details } = await read("ui.object", "name=orders&id=o1");
    assertEquals(rows, [["stage", '"placed"']]);
    assert(details);
  });
});

Deno.test({
  name:
    "with redact, it refuses a run on a server of 0.6.0, whose Maps it cannot redact",
  ignore: older === null,
}, async () => {
  await using server = new Server(older);
  await using node = createNode({ cluster: "shop", logLevel: "none" });
  await node.join(await server.address());
  const credential = "0123456789abcdef";
  const response = await inspect(node, { credential, redact: () => "***" })(
    new Request("http://localhost/ui.run?name=checkout&id=o1", {
      headers: { authorization: `Bearer ${credential}` },
    }),
  );
  assertMatch(await response.text(), /older than devts 0.7.0/);
  assertEquals(response.status, 503);
});
