/** Rolling deploys of real processes on a starved machine, with a slow database. `DEPLOYS=50` runs many. */
import { DatabaseAddress } from "../../devts/postgres/_proxy.ts";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { Deploys } from "../harness/_deploys.ts";
import { CommandProcess } from "../harness/command_process.ts";

const DEPLOYS = Number(Deno.env.get("DEPLOYS") ?? 2);
/** Part of the statements that are delayed, and the longest delay, in ms. */
const DELAYED = 0.05;
const MAX_DELAY = 3_000;
/** Takes a core for as long as its parent lives. */
const BUSY_LOOP = `while (Deno.ppid === ${Deno.pid});`;

Deno.test({
  name:
    "graceful deploys repeat no step, job, message or method, beside busy loops and with slow commits",
  ignore: POSTGRES_BIN === undefined,
  timeout: 600_000 + DEPLOYS * 120_000,
}, async () => {
  await using database = await Postgres.start();
  await using address = await DatabaseAddress.of(database);
  await using deploys = new Deploys(address.url);
  const servers = await Promise.all([deploys.start(), deploys.start()]);
  const client = await deploys.start({ callOnly: true });
  await client.ask("load");
  {
    await using loops = new AsyncDisposableStack();
    for (let n = 0; n < navigator.hardwareConcurrency; n++) {
      loops.use(new CommandProcess([Deno.execPath(), "eval", BUSY_LOOP]));
    }
    address.delay = () =>
      Math.random() < DELAYED ? MAX_DELAY * Math.random() : 0;
    for (let n = 0; n < DEPLOYS; n++) {
      await deploys.progress();
      servers.push(await deploys.start());
      for (const oldest of servers.splice(0, 1)) await deploys.stop(oldest);
    }
    address.delay = () => 0;
  }
  await deploys.check(client);
});
