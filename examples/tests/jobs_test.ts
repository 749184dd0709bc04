import { assert, assertEquals } from "@std/assert";
import { Servers } from "./_servers.ts";

const MINUTE = 60_000;

Deno.test("jobs.ts sends all mails while its servers are killed, stopped and restarted", async () => {
  await using servers = new Servers("apps/jobs.ts");
  const accepted: string[] = [];
  let isOver = false;
  /** Adds one mail after the other. */
  const write = async (name: string): Promise<void> => {
    for (let i = 0; !isOver || i < 20; i++) {
      const id = `${name}-${i}`;
      const body = new URLSearchParams({ id, to: name, text: "hello" });
      const response = await servers.fetch("/mails", { method: "POST", body });
      assertEquals([response.status, await response.json()], [202, id]);
      accepted.push(id);
    }
  };
  const writing = ["ada", "bob", "eve"].map(write);
  await servers.fetch("/");
  const begin = Date.now();
  await servers.trouble((id) => servers.get(id, "/"));
  isOver = true;
  await Promise.all(writing);

  /** Waits until a mail was sent, and lets it be sent again if it has failed. */
  const sent = async (id: string): Promise<void> => {
    for (;;) {
      const response = await servers.fetch(`/mails/${encodeURIComponent(id)}`);
      const job = await response.json();
      assert(job, `${id} is lost`);
      if (job.state === "done") {
        assert(job.result.startsWith(`sent ${id} to `));
        return;
      }
      if (job.state === "failed") {
        const page = await servers.fetch("/");
        assert((await page.text()).includes(`value="${id}"`));
        const body = new URLSearchParams({ id });
        await servers.fetch("/retry", { method: "POST", body });
      }
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  };
  for (let i = 0; i < accepted.length; i += 20) {
    await Promise.all(accepted.slice(i, i + 20).map(sent));
  }
  const first = Math.ceil(begin / MINUTE) + 1;
  for (let minute = first; minute < Date.now() / MINUTE - 1; minute++) {
    await sent(`report@${new Date(minute * MINUTE).toISOString()}`);
  }
});
