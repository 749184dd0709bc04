import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import { memory } from "@devts/devts/transport/memory";
import { assert, assertStringIncludes } from "@std/assert";
import { findChromium } from "./_chromium.ts";
import { meet, silent } from "./_support.ts";

const chromium = findChromium();

/** Returns the document after a browser has run its program for 5 s of virtual time. */
async function documentOf(chromium: string, url: string): Promise<string> {
  const profile = await Deno.makeTempDir({ prefix: "devts_page_" });
  const { stdout } = await new Deno.Command(chromium, {
    args: [
      ...["--headless", "--no-sandbox", "--disable-gpu", "--disable-sync"],
      ...["--disable-background-networking", "--disable-component-update"],
      ...["--no-first-run", `--user-data-dir=${profile}`],
      ...["--virtual-time-budget=5000", "--dump-dom", url],
    ],
    stderr: "null",
  }).output();
  await Deno.remove(profile, { recursive: true });
  return new TextDecoder().decode(stdout);
}

Deno.test({
  name: chromium === null
    ? "the dashboard works (skipped: there is no Chromium)"
    : "the dashboard shows all nodes and their problems, and names stay text",
  ignore: chromium === null,
  async fn() {
    assert(chromium !== null);
    const options = { cluster: "<i>shop</i>", logger: silent };
    const credential = "0123456789abcdef";
    const transport = memory();
    await using one = createNode({ ...options, transport, id: "<b>one</b>" });
    await using two = createNode({ ...options, transport, id: "two" });
    await one.listen("memory://one");
    await meet(two, one);
    inspect(two);
    await using liar = createNode({ ...options, transport });
    const profile = { host: "<u>host</u>", role: "server" };
    liar.use("inspect", (scope) => {
      scope.on("view", () => JSON.stringify({ profile }));
    });
    await meet(liar, one);
    await one.ready({ handles: "inspect/view" });
    await two.emit("<img/src=x/onerror=document.title='run'>");
    two.on("fail", () => {
      throw new Error("<script>document.title = 'run'</script>");
    });
    await two.send("two", "fail");
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      inspect(one, { credential, allowActions: true }),
    );
    const page = await documentOf(
      chromium,
      `http://name:${credential}@127.0.0.1:${server.addr.port}/`,
    );
    assertStringIncludes(page, "&lt;i&gt;shop&lt;/i&gt; – devts</title>");
    assertStringIncludes(page, ">&lt;b&gt;one&lt;/b&gt;</a>");
    assertStringIncludes(page, ">server@&lt;u&gt;host&lt;/u&gt;</a>");
    assertStringIncludes(page, "No node handles the event");
    assertStringIncludes(page, "&lt;img/src=x/onerror=");
    assertStringIncludes(page, "&lt;script&gt;document.title");
    assertStringIncludes(page, "<dt>nodes</dt><dd>3</dd>");
  },
});
