import { assertEquals } from "@std/assert";
import { type Process, start } from "./_process.ts";

Deno.test("nightly_report.ts writes each report once, also if its process is killed", async () => {
  const files = await Deno.makeTempDir();
  await using processes = new AsyncDisposableStack();
  processes.defer(() => Deno.remove(files, { recursive: true }));
  const run = (id: string, ...entry: string[]): Process =>
    processes.use(
      start("stores/nightly_report.ts", [
        ...entry,
        "--id",
        id,
        "--files",
        files,
      ]),
    );
  const first = run("a");
  const [, port = ""] = await first.line(/cluster port (\d+)/);
  const all = [first, ...["b", "c", "d", "e"].map((id) => run(id, port))];

  // A process that is ready earlier than the others can be alone in the first night.
  await Promise.any(all.map((process) => process.line(/wrote/)));
  const [killed, night] = await Promise.any(all.map(async (process) => {
    const [, night] = await process.line(/begins the report of (\S+)/, {
      since: process.lines.length,
    });
    return [process, night] as const;
  }));
  killed.kill("SIGKILL");
  await killed.status;
  const others = all.filter((process) => process !== killed);
  await Promise.any(
    others.map((process) =>
      process.line(RegExp(`wrote the report of ${night}`))
    ),
  );
  // They go on with the next night.
  await Promise.any(
    others.map((process) =>
      process.line(/wrote/, { since: process.lines.length })
    ),
  );
  const written = all.flatMap(({ lines }) =>
    lines.flatMap((line) => /wrote the report of (\S+)/.exec(line)?.[1] ?? [])
  );
  assertEquals(new Set(written).size, written.length);
});
