import { assertEquals, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { inspect } from "../inspect/mod.ts";
import { jobs } from "../jobs/mod.ts";
import { Log } from "../../node/tests/_support.ts";
import { run } from "./_run.ts";

class Note extends KeyedObject {
  write(text: string): void {
    this.store.set("text", text);
  }
  read(): string | undefined {
    return this.store.get("text");
  }
}

Deno.test("`backup`, `restore` and `unfreeze`", async (test) => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const file = `${folder}/shop.devts`;
  const log = new Log();
  const node = stack.use(
    createNode({ cluster: "shop", storage: memoryStorage(), logger: log }),
  );
  const note = node.use("notes", objects(Note)).get("a");
  const join = [
    "--join",
    await node.listen("tcp://127.0.0.1:0"),
    "--cluster",
    "shop",
  ];
  await note.write("first");

  await test.step("a signal fails a backup, deletes its file, and ends its freeze", async () => {
    const child = new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--no-check",
        import.meta.resolve("./mod.ts"),
        "backup",
        file,
        "--freeze",
        ...join,
      ],
      stderr: "piped",
    }).spawn();
    // The server says that it is frozen before the command hears of it.
    const warn = log.warn.bind(log);
    log.warn = (message) => {
      log.warn = warn;
      warn(message);
      child.kill("SIGTERM");
    };
    const { code, stderr } = await child.output();
    assertStringIncludes(
      new TextDecoder().decode(stderr),
      "No backup was written",
    );
    assertStringIncludes(log.of("warn").join(), "frozen");
    assertEquals(
      [code, await Array.fromAsync(Deno.readDir(folder)), await note.read()],
      [1, [], "first"],
    );
  });

  await test.step("`unfreeze` abandons a move", async () => {
    assertStringIncludes(
      (await run("backup", "--freeze", file, ...join)).out,
      "The cluster is frozen",
    );
    assertEquals(JSON.parse((await run("unfreeze", "--json", ...join)).out), {
      unfrozen: ["notes"],
    });
    await note.write("second");
  });

  await test.step("only `--overwrite` replaces data", async () => {
    assertStringIncludes(
      (await run("restore", file, ...join)).errors,
      "has data",
    );
    assertEquals(
      (await run("restore", file, "--overwrite=no", ...join)).code,
      2,
    );
    assertEquals(await note.read(), "second");
    assertEquals((await run("restore", file, "--overwrite", ...join)).code, 0);
    assertEquals(await note.read(), "first");
  });
});

Deno.test("`jobs` and `objects` say that a cluster is frozen, and `restore` what it does not undo", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const node = stack.use(
    createNode({ cluster: "shop", storage: memoryStorage(), logLevel: "none" }),
  );
  inspect(node);
  const mails = node.use("mails", jobs<string>());
  const join = [
    "--join",
    await node.listen("tcp://127.0.0.1:0"),
    "--cluster",
    "shop",
  ];
  await mails.add("ada");
  const saved = await run(
    "backup",
    "--freeze",
    `${folder}/shop.devts`,
    ...join,
  );
  assertStringIncludes(saved.out, "A queue is one key");
  const why = '"mails/jobs" takes no calls: it is frozen';
  assertStringIncludes((await run("jobs", "list", ...join)).errors, why);
  assertStringIncludes((await run("objects", ...join)).out, why);
  assertStringIncludes(
    (await run("restore", `${folder}/shop.devts`, "--overwrite", ...join))
      .errors,
    "is not undone in other databases and systems",
  );
});
