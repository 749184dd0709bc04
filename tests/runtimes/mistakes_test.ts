/**
 * Mistakes of beginners lead to their line of the program, and say what to do: in Deno, and in the
 * runtimes whose commands are in the variable RUNTIMES, for which `deno task npm` has to come first.
 */
import { assertEquals } from "@std/assert";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

const PROGRAM = new URL("../harness/mistakes_program.ts", import.meta.url);
/** Time limit of the program on a busy machine, in ms. */
const LIMIT = 60_000;
const runtimes = Deno.env.get("RUNTIMES")?.split(",") ?? [];

/** Returns what the program has to say about its lines: their places, and texts. */
async function expected(): Promise<{ place: string; says: string }[]> {
  const lines = (await Deno.readTextFile(PROGRAM)).split("\n");
  return lines.flatMap((line, at) => {
    const says = /\/\/ says: (.*)$/.exec(line)?.[1];
    const place = `mistakes_program.ts:${at + 1}:`;
    return says === undefined ? [] : [{ place, says }];
  });
}

for (const runtime of ["deno", ...runtimes]) {
  Deno.test(`mistakes lead to their line and their remedy in ${runtime}`, async () => {
    let missing = await expected();
    const isDeno = runtime === "deno";
    const child = spawn(
      isDeno ? Deno.execPath() : runtime,
      [...isDeno ? ["run", "-A"] : [], PROGRAM.pathname],
      { stdio: ["ignore", "pipe", "inherit"], timeout: LIMIT },
    );
    const ended = once(child, "exit");
    const said: string[] = [];
    for await (const line of createInterface({ input: child.stdout })) {
      const text: string = JSON.parse(line);
      said.push(text);
      missing = missing.filter(({ place, says }) =>
        !text.includes(place) || !text.includes(says)
      );
      if (missing.length === 0) break;
    }
    child.kill("SIGKILL");
    await ended;
    assertEquals(missing, [], said.join("\n"));
  });
}
