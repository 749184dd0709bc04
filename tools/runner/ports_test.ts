import { assert, assertEquals } from "@std/assert";
import { CHOSEN_PORTS, freePort } from "./_ports.ts";

Deno.test("freePort() returns different ports, below those of outgoing connections", () => {
  const ports = Array.from({ length: 10 }, () => freePort());
  for (const port of ports) {
    using listener = Deno.listen({ hostname: "127.0.0.1", port });
    assertEquals(listener.addr.port, port);
    assert(port < 32_768); // the first one that Linux gives
  }
  assertEquals(new Set(ports).size, ports.length);
});

Deno.test("freePort() returns no port that another file of the run has chosen", async () => {
  const folder = await Deno.makeTempDir();
  // Both processes draw the same numbers.
  const choose = async (): Promise<number> => {
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: [
        "eval",
        `import { freePort } from "${import.meta.resolve("./_ports.ts")}";
         let draws = 0;
         Math.random = () => ++draws / 1000;
         console.log(String(freePort()));`,
      ],
      env: { [CHOSEN_PORTS]: folder },
    }).output();
    return Number(new TextDecoder().decode(stdout));
  };
  try {
    const first = await choose();
    assert(first > 0 && await choose() > first);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
