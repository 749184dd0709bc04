/** Running work in a cluster with servers of the previous release and of this version. */
import { assert } from "@std/assert";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { Deploys } from "../harness/_deploys.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const old = await sharedCheckoutOf(PREVIOUS);

Deno.test({
  name: `an upgrade from ${PREVIOUS} and its rollback repeat no running step`,
  ignore: POSTGRES_BIN === undefined || old === null,
}, async () => {
  assert(old);
  await using database = await Postgres.start();
  await using deploys = new Deploys(database.url);
  let server = await deploys.start({ root: old });
  const client = await deploys.start({ callOnly: true });
  await client.ask("load");
  for (const root of [ROOT, old]) {
    await deploys.progress();
    const next = await deploys.start({ root });
    await deploys.stop(server);
    server = next;
  }
  await deploys.check(client);
});

Deno.test({
  name:
    `a server whose runs have failed over to one of ${PREVIOUS} reports its steps there, and can then drain`,
  ignore: POSTGRES_BIN === undefined || old === null,
}, async () => {
  assert(old);
  await using database = await Postgres.start();
  await using deploys = new Deploys(database.url);
  const server = await deploys.start();
  const client = await deploys.start({ callOnly: true });
  await client.ask("load");
  await deploys.start({ root: old });
  await deploys.progress();
  server.signal("SIGSTOP");
  await eventually(() => deploys.repeated.some((one) => one.includes("step")));
  server.signal("SIGCONT");
  await deploys.progress();
  await deploys.stop(server);
  assert(
    !/wait for a deploy|drain\(\) ends after/.test(server.log),
    server.log,
  );
});
