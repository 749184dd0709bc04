/** Backups through pipes and links, with a real shell. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { unfreeze } from "../backup/mod.ts";

class Note extends KeyedObject {
  swap(text: string): string | undefined {
    const before = this.store.get<string>("text");
    this.store.set("text", text);
    return before;
  }
}

/** Scripts that back up, and then restore. `devts` stands for the command with the options that join. */
const ROUND_TRIPS: Readonly<Record<string, readonly [string, string]>> = {
  "- and gzip": [
    "devts backup - | gzip > f",
    "gunzip < f | devts restore - --overwrite",
  ],
  // A link like /dev/stdout, which a test must not put at risk.
  "links to the output and input": [
    "ln -s /dev/fd/1 out && devts backup out --json | cat > f && test -L out",
    "ln -s /dev/fd/0 in && cat f | devts restore in --overwrite",
  ],
  "a link to an output that is a file": [
    "ln -s /dev/fd/1 out && devts backup out > f && test -L out",
    "devts restore - --overwrite < f",
  ],
  "an output that is a file, which becomes private": [
    'umask 022 && devts backup - --overwrite > f && test -n "$(find f -perm 600)"',
    "devts restore f --overwrite",
  ],
  "named pipes": [
    "mkfifo p && { cat p > f & devts backup p && wait && test -p p; }",
    "cat f > p & devts restore p --overwrite",
  ],
  "a link to a file that does not exist yet": [
    "ln -s f latest && devts backup latest && test -L latest",
    "devts restore f --overwrite",
  ],
};

Deno.test({
  name: "backups and data go through pipes in both directions",
  ignore: Deno.build.os === "windows",
  async fn(test) {
    await using node = createNode({
      cluster: "shop",
      storage: memoryStorage(),
      logLevel: "none",
    });
    const note = node.use("notes", objects(Note)).get("a");
    await node.start({ listen: "tcp://127.0.0.1:0" });
    // More than a pipe holds.
    const text = "x".repeat(200_000);
    await note.swap(text);
    const cwd = await Deno.makeTempDir();
    await using stack = new AsyncDisposableStack();
    stack.defer(() => Deno.remove(cwd, { recursive: true }));
    const shell = async (
      script: string,
    ): Promise<{ success: boolean; errors: string }> => {
      const { success, stderr } = await new Deno.Command("bash", {
        args: [
          "-c",
          `set -o pipefail; devts() { "$DENO" run -A --no-check --config "$CONFIG" "$CLI" "$@" --join "$JOIN" --cluster shop --timeout 60000; }; ${script}`,
        ],
        cwd,
        env: {
          DENO: Deno.execPath(),
          CONFIG: new URL("../../deno.json", import.meta.url).pathname,
          CLI: import.meta.resolve("./mod.ts"),
          JOIN: node.addresses[0] ?? "",
        },
      }).output();
      return { success, errors: new TextDecoder().decode(stderr) };
    };
    for (const [name, [save, load]] of Object.entries(ROUND_TRIPS)) {
      await test.step(name, async () => {
        for (const script of [`rm -f ./* && ${save} && test ! -e ./-`, load]) {
          const { success, errors } = await shell(script);
          assert(success, errors);
          if (script !== load) await note.swap("changed");
        }
        assertEquals(await note.swap(text), text);
      });
    }
    await test.step("DATA comes from a pipe, too", async () => {
      const { success, errors } = await shell(
        `printf '\\xff\\xfeh\\0i\\0\\r\\0\\n\\0' | devts objects call notes a swap -`,
      );
      assert(success, errors);
      assertEquals(await note.swap(text), "hi");
    });
    for (const target of ["- > q", "q"]) {
      await test.step(`a signal ends the freeze of backup ${target} although the reader has stopped`, async () => {
        // The reader takes the start, so the freeze is complete, and then only holds the pipe open.
        const { errors } = await shell(
          `rm -f q; mkfifo q; "$DENO" run -A --no-check --config "$CONFIG" "$CLI" backup ${target} --freeze --join "$JOIN" --cluster shop --timeout 60000 &
          exec 3< q; head -c 2000 <&3 > /dev/null; kill $!; wait $!`,
        );
        assertStringIncludes(errors, "Interrupted");
        assertEquals(await unfreeze(node), []);
      });
    }
    for (
      const [script, cause] of [
        ["devts backup - | head -c 10 > /dev/null", "Cannot back up"],
        ["head -c 1000 f | devts restore - --overwrite", "truncated"],
        ["yes | devts restore -", "is not a result of `devts backup`"],
      ] as const
    ) {
      await test.step(`${script} fails`, async () => {
        const { success, errors } = await shell(script);
        assertStringIncludes(errors, cause);
        assert(!success);
      });
    }
  },
});
