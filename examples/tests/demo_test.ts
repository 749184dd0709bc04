import { assert, assertEquals, assertMatch } from "@std/assert";
import { type Process, start } from "./_process.ts";

/** The demo, with a folder of its own for temporary files. */
class Demo implements AsyncDisposable {
  readonly #temporary = Deno.makeTempDirSync();
  readonly process: Process;

  constructor(...args: string[]) {
    this.process = start("demo/demo.ts", args, {
      env: { TMPDIR: this.#temporary },
    });
  }

  get output(): string {
    return this.process.lines.join("\n");
  }

  /** The folders that it has created and not removed. */
  get folders(): string[] {
    return [...Deno.readDirSync(this.#temporary)]
      .map(({ name }) => `${this.#temporary}/${name}`);
  }

  /** Waits for the end of its output. The servers share that, so they have exited too. */
  async exits(code: number): Promise<void> {
    assertEquals((await this.process.status).code, code, this.output);
    assertEquals(this.folders, []);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.process[Symbol.asyncDispose]();
    await Deno.remove(this.#temporary, { recursive: true });
  }
}

Deno.test("demo.ts kills a server under traffic, and shows totals that agree on one screen", async () => {
  await using demo = new Demo();
  await demo.exits(0);
  const { output, process: { lines } } = demo;
  assertEquals(output.match(/replies that a ticket costs 40/g)?.length, 3);
  assertMatch(output, /SIGKILL +(\w) owned .* [1-9]\d* orders are open/);
  assertMatch(output, /SIGKILL +(\w) [^]*failover +(?!\1)\w owns/);
  for (const total of ["seats", "events", "mails", "runs"]) {
    assertMatch(output, new RegExp(`^  ${total} +300 `, "m"));
  }
  assert(lines.length <= 30, output);
  assertEquals(lines.filter(({ length }) => length > 80), []);
});

Deno.test("demo.ts fails if there is a mail too many", async () => {
  await using demo = new Demo();
  await demo.process.line(/has started/);
  await Deno.writeTextFile(`${demo.folders[0]}/mails/stray`, "");
  await demo.exits(1);
  assertMatch(demo.output, /^ {2}mails +301 /m);
  assertMatch(demo.output, /^error: The totals do not agree/m);
});

Deno.test("demo.ts --keep serves a dashboard until it is interrupted", async () => {
  await using demo = new Demo("--keep");
  const [url] = await demo.process.line(/http:\S+/);
  const cluster = await (await fetch(`${url}cluster`)).text();
  for (const name of ["concerts", "sales", "mails", "purchases"]) {
    assertMatch(cluster, new RegExp(`"${name}"`));
  }
  const order = await fetch(`${url}ui.object?name=orders&id=order-17`);
  assertMatch(await order.text(), /linus.*\*\*\*.*placed/);
  demo.process.kill("SIGINT");
  await demo.exits(0);
});

Deno.test("demo.ts removes its servers and files when it is interrupted", async () => {
  await using demo = new Demo();
  await demo.process.line(/customers buy/);
  demo.process.kill("SIGINT");
  await demo.exits(1);
});

Deno.test("the servers of demo.ts exit when it is killed", async () => {
  await using demo = new Demo();
  await demo.process.line(/customers buy/);
  demo.process.kill("SIGKILL");
  // The status waits for the end of the output, which the servers share.
  assertEquals((await demo.process.status).signal, "SIGKILL");
});
