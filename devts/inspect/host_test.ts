import { assertEquals } from "@std/assert";
import { hostname } from "node:os";

async function hostWith(
  flags: string[],
  env: Record<string, string>,
): Promise<string> {
  const program = `import { hostOfProcess } from "${
    import.meta.resolve("./host.ts")
  }"; console.log(hostOfProcess());`;
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--no-config",
      "--no-prompt",
      ...flags,
      `data:text/javascript,${encodeURIComponent(program)}`,
    ],
    env,
  }).output();
  return [stdout, stderr].map((text) => new TextDecoder().decode(text)).join("")
    .trim();
}

Deno.test("the host is the platform's variable, or the host name, as far as Deno may read them", async () => {
  const env = { DYNO: "web.1", HOSTNAME: "box" };
  assertEquals(await hostWith(["--allow-env", "--allow-sys"], env), "web.1");
  assertEquals(await hostWith(["--allow-sys=hostname"], env), hostname());
  assertEquals(await hostWith(["--allow-env=HOSTNAME"], env), "box");
  assertEquals(await hostWith([], env), "");
});
