import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { readIdentityFile } from "../compose/identity.ts";
import { type Result, run } from "./_run.ts";

const CLI = new URL("mod.ts", import.meta.url).href;
const CONFIG = new URL("../../deno.json", import.meta.url).pathname;

/** Runs Deno with these arguments, and no other permissions. */
async function deno(...args: string[]): Promise<Result> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--no-prompt", "--config", CONFIG, ...args],
    env: { NO_COLOR: "1" },
  }).output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), errors: decoder.decode(stderr) };
}

Deno.test("`secret` prints a secret, and needs no permission", async () => {
  const { code, out } = await deno(CLI, "secret");
  assertEquals(code, 0);
  assertMatch(out, /^[\w-]{43}\n$/);
});

Deno.test("`keys` creates and signs keys", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const permissions = [`--allow-read=${folder}`, `--allow-write=${folder}`];
    const [authority, node] = ["authority", "node"].map((name) =>
      `${folder}/${name}.json`
    );
    await deno(...permissions, CLI, "keys", "new", `${authority}`);
    const made = await deno(...permissions, CLI, "keys", "new", `${node}`);
    const key = made.out.trim();
    const sign = ["keys", "sign", `${authority}`, key, "--cluster", "demo"];
    const signed = await deno(...permissions, CLI, ...sign, "--days", "2");
    assertEquals(signed.code, 0, signed.errors);
    await Deno.writeTextFile(`${folder}/grant.json`, signed.out);
    const { id } = await readIdentityFile(`${node}`, `${folder}/grant.json`);
    assertStringIncludes(made.errors, id);

    const again = await deno(...permissions, CLI, "keys", "new", `${node}`);
    assertEquals([again.code, again.out], [1, ""]);
    assertStringIncludes(again.errors, "node.json");
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test({
  name: "`completions` completes commands, options and their values in bash",
  ignore: Deno.build.os === "windows",
  async fn() {
    const { code, out } = await run("completions", "bash");
    assertEquals(code, 0);
    const script = `${out}
      complete_line() {
        COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
        _devts
        echo "\${COMPREPLY[*]}"
      }
      complete_line devts mem
      complete_line devts state g
      complete_line devts members --jo
      complete_line devts members --router h`;
    const { stdout } = await new Deno.Command("bash", { args: ["-c", script] })
      .output();
    assertEquals(
      new TextDecoder().decode(stdout),
      "members\nget\n--join\nhop\n",
    );
  },
});

Deno.test("`completions` has the commands, options and their values for zsh and fish", async () => {
  const { out: zsh } = await run("completions", "zsh");
  assertStringIncludes(zsh, "autoload -Uz compinit");
  const { out: fish } = await run("completions", "fish");
  assertMatch(fish, /-n __fish_use_subcommand -a "[^"]*members/);
  assertMatch(fish, /"__fish_seen_subcommand_from state" -a "get set/);
  assertMatch(fish, /-l router -x -a "[^"]*hop/);
});

Deno.test("a wrong command line returns exit code 2, and says what is right", async () => {
  const lines: [args: string[], error: string][] = [
    [[], "keys new FILE"],
    [["secrets"], "did you mean secret?"],
    [["secret", "x"], '"secret" does not take "x"'],
    [["keys"], "new, sign"],
    [["keys", "sing"], "did you mean sign?"],
    [["keys", "sign", "a"], '"keys sign" needs AUTHORITY KEY'],
    [["keys", "sign", "a", "b"], '"keys sign" needs --cluster NAME'],
    [["members", "--joni", "7946"], "did you mean --join?"],
    [["members", "--join"], "--join needs a value"],
    [
      ["members", "--secret", "file"],
      "needs --join ADDRESS and --cluster NAME",
    ],
    [["members", "--timeout", "0"], "--timeout must be a whole number above 0"],
    [["completions", "tcsh"], "use bash, zsh or fish"],
    [["node", "--join", "7946"], "needs --listen ADDRESS"],
    [
      ["members", "--join", "1", "--cluster", "a", "--router", "hops"],
      'Unknown router "hops": did you mean hop?',
    ],
  ];
  await Promise.all(lines.map(async ([args, error]) => {
    const result = await run(...args);
    assertEquals([result.code, result.out], [2, ""], args.join(" "));
    assertStringIncludes(result.errors, error);
  }));
});

Deno.test("--help prints the usage, of one command or of all", async () => {
  const all = await run("--help");
  assertEquals([all.code, all.errors], [0, ""]);
  assertStringIncludes(all.out, "keys new FILE");
  const { code, out } = await run("tail", "--help");
  assertEquals([code, out.includes("keys new FILE")], [0, false]);
  assertStringIncludes(out, "tail PATTERN");
});
