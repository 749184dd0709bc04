import { assertEquals } from "@std/assert";

const MODULE = import.meta.resolve("./rejections.ts");

/** Rejects with "ours" and "foreign" twice, after a turn, in a new process. Resolves to its exit code and its output. */
async function run(setup: string): Promise<[number, string]> {
  const program = `
    import { endTurns, guardRejections, guardTurn } from "${MODULE}";
    const hear = (reason) => console.log("heard", reason);
    ${setup};
    guardRejections((reason) => reason === "ours" ? console.log : undefined);
    guardTurn(() => {}, endTurns);
    for (const reason of ["ours", "foreign", "ours", "foreign"]) {
      Promise.reject(reason);
      await new Promise((resolve) => setTimeout(() => setImmediate(resolve)));
    }`;
  const { code, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", program],
  }).output();
  return [code, new TextDecoder().decode(stdout).trim().replaceAll("\n", ", ")];
}

Deno.test("a rejection that is not recognized still ends the process", async () => {
  assertEquals(await run(""), [1, "ours"]);
});

Deno.test("a listener of the application still hears all rejections", async () => {
  assertEquals(await run('process.on("unhandledRejection", hear)'), [
    0,
    "ours, heard ours, heard foreign, ours, heard ours, heard foreign",
  ]);
});

Deno.test("the guard goes on if the process survives another rejection", async () => {
  assertEquals(
    await run('process.on("uncaughtException", () => hear("an error"))'),
    [
      0,
      "ours, heard an error, ours, heard an error",
    ],
  );
});

Deno.test("two copies of devts pass each rejection on only once", async () => {
  const setup = `
    const copy = await import("${MODULE}?copy");
    copy.guardRejections((reason) => reason === "ours" ? () => {} : undefined);
    let errors = 0;
    process.on("uncaughtException", () => ++errors > 2 ? process.exit(2) : hear("an error"))`;
  assertEquals(await run(setup), [
    0,
    "ours, heard an error, ours, heard an error",
  ]);
});

Deno.test("a framework's filter stays installed, and hears no rejection of a turn", async () => {
  // As in Next.js, the filter calls the listeners that are added later, and its removal is final.
  const setup = `
    const behind = [];
    const filter = (reason) => behind.forEach((one) => one(reason));
    process.on("unhandledRejection", filter);
    process.on = process.prependListener = (_event, one) => behind.push(one);
    process.off = (_event, one) => one === filter && console.log("uninstalled");
    process.on("unhandledRejection", hear);
    await new Promise((resolve) => {
      setImmediate(() => guardTurn((reason) => console.log("reported", reason), () => Promise.reject("turn")));
      setImmediate(() => resolve(endTurns()));
    })`;
  assertEquals(await run(setup), [
    0,
    "reported turn, ours, heard ours, heard foreign, ours, heard ours, heard foreign",
  ]);
});
