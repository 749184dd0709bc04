import { assertEquals, assertStringIncludes } from "@std/assert";
import { ROOT } from "../members.ts";

/** Prepares the release of version 1.0.0, with a script in place of npm. */
async function prepare(tag: string, npm: string) {
  const cwd = await Deno.makeTempDir();
  try {
    await Deno.mkdir(`${cwd}/dist`);
    await Deno.writeTextFile(
      `${cwd}/dist/package.json`,
      '{"name":"a","version":"1.0.0"}',
    );
    await Deno.writeTextFile(`${cwd}/npm`, `#!/bin/sh\n${npm}\n`, {
      mode: 0o755,
    });
    await Deno.writeTextFile(`${cwd}/output`, "");
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--no-config",
        new URL("tools/npm/prepare_release.mjs", ROOT).pathname,
      ],
      cwd,
      env: {
        PATH: cwd,
        GITHUB_OUTPUT: "output",
        GITHUB_REF_NAME: tag,
        GITHUB_REPOSITORY: "owner/devts",
        GITHUB_SERVER_URL: "https://git.example",
      },
    }).output();
    const { repository } = JSON.parse(
      await Deno.readTextFile(`${cwd}/dist/package.json`),
    );
    const output = await Deno.readTextFile(`${cwd}/output`);
    return {
      success,
      error: new TextDecoder().decode(stderr),
      repository,
      output,
    };
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}

Deno.test("a release stops before any upload if the tag is wrong, or npm lacks the package", async () => {
  for (
    const [tag, npm, cause] of [
      ["v0.9.0", "echo []", "have the version 1.0.0"],
      ["v1.0.0", "exit 1", "The first version"],
    ] as const
  ) {
    const { success, error } = await prepare(tag, npm);
    assertEquals(success, false);
    assertStringIncludes(error, cause);
  }
});

Deno.test("a release names its repository, and skips npm if it has the version", async () => {
  const first = await prepare("v1.0.0", `echo '"0.9.0"'`);
  assertEquals(
    [first.repository.url, first.output],
    ["git+https://git.example/owner/devts.git", "is_on_npm=false\n"],
  );
  assertEquals(
    (await prepare("v1.0.0", `echo '["0.9.0","1.0.0"]'`)).output,
    "is_on_npm=true\n",
  );
});
