/** Servers that talk through a real database. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import pg from "pg";
import { createNode, type NodeOptions } from "@devts/devts";
import { nodeReport } from "@devts/node";
import { KeyedObject, objects } from "@devts/node/objects";
import { createSecret } from "@devts/protocol/secret";
import { tcp } from "@devts/transport/tcp";
import { type Transport, wrapTransport } from "@devts/transport";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { DatabaseAddress } from "../_proxy.ts";
import {
  PgBouncer,
  PGBOUNCER_BIN,
  Postgres,
  POSTGRES_BIN,
  sql,
} from "../_server.ts";
import { postgres, type PostgresClient } from "../mod.ts";

const secret = createSecret();
const KEYS = Array.from({ length: 30 }, (_, i) => `key ${i}`);

class Counter extends KeyedObject {
  add(): number {
    const count = (this.store.get<number>("count") ?? 0) + 1;
    this.store.set("count", count);
    return count;
  }
}

/** Returns TCP on a platform that lets no connection through. */
function isolated(): Transport {
  const refuse = () => Promise.reject(new Error("the platform forbids it"));
  return wrapTransport(tcp(), { connect: refuse, listen: refuse });
}

/** Starts a server. Without the relay, it listens on loopback. */
async function serve(
  database: string | PostgresClient,
  relay: boolean,
  options: Partial<NodeOptions> = {},
) {
  const log = new Log();
  const node = createNode({
    cluster: "shop",
    secret,
    storage: postgres(database, { relay }),
    logger: log,
    ...relay && { transport: isolated() },
    ...options,
  });
  const counters = node.use("counters", objects(Counter));
  node.on("echo", (data) => data);
  await node.start(relay ? {} : { listen: "tcp://127.0.0.1:0" })
    .catch(async (error) => {
      await node.close();
      throw error;
    });
  return {
    node,
    log,
    addToAll: () => Promise.all(KEYS.map((key) => counters.get(key).add())),
    counter: (name: string) =>
      nodeReport(node).behaviours.find((one) => one.name === "devts.storage")
        ?.counters[name],
    [Symbol.asyncDispose]: () => node.close(),
  };
}

function test(name: string, fn: (server: Postgres) => Promise<void>): void {
  Deno.test({
    name,
    ignore: !POSTGRES_BIN || !PGBOUNCER_BIN,
    async fn() {
      await using server = await Postgres.start();
      await fn(server);
    },
  });
}

async function valueOf(url: string, query: string): Promise<number> {
  return Number((await sql(url, `select (${query}) as value`))[0]?.value);
}

test("servers without a port share objects, with LISTEN, behind PgBouncer and on a pool of the application", async (server) => {
  await using pooler = await PgBouncer.start(server);
  await using stack = new AsyncDisposableStack();
  const pool = stack.adopt(
    new pg.Pool({ connectionString: server.url }),
    (pool) => pool.end(),
  );
  const servers = [];
  for (const database of [server.url, pooler.url, pool]) {
    servers.push(stack.use(await serve(database, true)));
  }
  for (const [i, { node, addToAll, log }] of servers.entries()) {
    await node.ready({ members: 2 });
    assertMatch(node.addresses.join(), /^pg-relay:\/\/\w+$/);
    assertEquals(await addToAll(), KEYS.map(() => i + 1));
    assertEquals([...log.of("warn"), ...log.of("error")], []);
  }
  const [direct] = servers;
  await eventually(() => direct?.counter("relayListening") === 1);
  assertEquals(servers.map((one) => one.counter("relayListening")), [1, 0, 0]);
});

test("the table has no plain text, and a changed packet breaks its connection", async ({ url }) => {
  await using one = await serve(url, true);
  await using two = await serve(url, true);
  await sql(
    url,
    `create table public.seen (bytes bytea); create table public.once ();
    create function public.spy() returns trigger language plpgsql as $$ begin
      insert into public.seen values (new.bytes);
      if length(new.bytes) > 5000 and not exists (select from public.once) then
        insert into public.once default values;
        new.bytes = set_byte(new.bytes, 2000, get_byte(new.bytes, 2000) # 1);
      end if;
      return new;
    end $$;
    create trigger spy before insert on devts.relay_packets for each row execute function public.spy()`,
  );
  const received: unknown[] = [];
  two.node.on("note", (data) => void received.push(data));
  await one.node.ready({ handles: "note" });
  await one.node.emit("note", "confidential ".repeat(1_000));
  await eventually(() => two.node.counters.broken > 0);
  await eventually(() =>
    one.node.request(two.node.id, "echo", "confidential").then(
      Boolean,
      () => false,
    )
  );
  assertEquals(received, []);
  const seen = "select count(*) from public.seen";
  assert(await valueOf(url, seen) > 0);
  assertEquals(
    await valueOf(url, `${seen} where position('confidential' in bytes) > 0`),
    0,
  );
});

test("rolling deploys turn the relay on and off", async ({ url }) => {
  await using stack = new AsyncDisposableStack();
  const running = [];
  let calls = 0;
  for (const relay of [false, false, true, true, false, false]) {
    const started = stack.use(await serve(url, relay));
    running.push(started);
    await started.node.ready({ members: running.length - 1 });
    if (running.length > 2) await running.shift()?.node.drain();
    for (const { addToAll, log } of running) {
      calls++;
      assertEquals(await addToAll(), KEYS.map(() => calls));
      assertEquals([...log.of("warn"), ...log.of("error")], []);
    }
  }
  // Servers with ports use the relay no more.
  await eventually(async () =>
    await valueOf(url, "select count(listener) from devts.relay_inboxes") === 0
  );
  assertEquals(running.map(({ node }) => node.addresses.length), [1, 1]);
});

test("servers that cannot reach each other do not fall back to the relay, and name the option", async ({ url }) => {
  const transport = wrapTransport(tcp(), {
    connect: () => Promise.reject(new Error("the firewall drops it")),
  });
  await using one = await serve(url, false, { transport });
  await using two = await serve(url, false, { transport });
  await eventually(() => one.log.of("error").length > 0);
  assertStringIncludes(one.log.of("error").join(), "{ relay: true }");
  assertEquals(two.node.members.size, 0);
  assertEquals(two.counter("relaySentBytes"), 0);
});

test("servers find each other again after a crash of the database, and after silent connections", async (server) => {
  await using address = await DatabaseAddress.of(server);
  await using one = await serve(address.url, true);
  await using two = await serve(address.url, true);
  const faults = [() => server.restart(), () => address.silence()];
  for (const [i, fault] of faults.entries()) {
    await fault();
    await eventually(() =>
      one.node.request(two.node.id, "echo", 1).then(Boolean, () => false)
    );
    assertEquals(await one.addToAll(), KEYS.map(() => 2 * i + 1));
    assertEquals(await two.addToAll(), KEYS.map(() => 2 * i + 2));
  }
});

test("of the inboxes that are gone, only one whose listener has closed counts as exited", async ({ url }) => {
  await using _server = await serve(url, true);
  const peers = ["killed", "paused", "polling", "restarted", "unknown"];
  const args = {
    inbox: "own",
    cluster: "other",
    id: "own",
    n: 1,
    send: [],
    taken: [],
    peers,
  };
  const answerTo = async (args: object): Promise<unknown[]> => {
    const [row] = await sql(
      url,
      `
      delete from devts.relay_inboxes where cluster = 'other';
      insert into devts.relay_inboxes select name, 'other', name, listener, now() + ahead::interval from (values
        ('killed', 1e9::int, '1 min'), ('paused', pg_backend_pid(), '1 min'), ('polling', null, '1 min'),
        ('restarted', 1e9::int, '-1 day')) given (name, listener, ahead);
      select devts.call('relay', '${JSON.stringify(args)}') as answer`,
    );
    return JSON.parse(String(row?.answer));
  };
  assertEquals(await answerTo({ ...args, exits: true }), [
    [],
    false,
    peers,
    true,
    ["killed"],
  ]);
  // A server of 0.5.0 does not ask.
  assertEquals(await answerTo(args), [[], false, peers, true]);
});

test("the table shrinks during a long transaction, and is empty once all servers have stopped", async ({ url }) => {
  const long = new pg.Client(url);
  await long.connect();
  await using _ = { [Symbol.asyncDispose]: () => long.end() };
  await long.query("begin isolation level repeatable read; select 1");
  {
    await using one = await serve(url, true);
    await using two = await serve(url, true);
    // What a killed process leaves.
    await sql(
      url,
      `insert into devts.relay_inboxes values ('killed', 'shop', 'x', null, now() - interval '2 minutes');
      insert into devts.relay_packets values ('killed', 'other', 1, 'x')`,
    );
    const data = new Uint8Array(500_000);
    for (let i = 0; i < 40; i++) {
      assertEquals(await one.node.request(two.node.id, "echo", data), data);
    }
    await eventually(async () =>
      await valueOf(url, "pg_total_relation_size('devts.relay_packets')") < 1e6
    );
    assertEquals(one.node.counters.broken + two.node.counters.broken, 0);
    await two.node.close();
    await eventually(() => one.node.members.size === 0);
  }
  for (const table of ["relay_packets", "relay_inboxes"]) {
    assertEquals(await valueOf(url, `select count(*) from devts.${table}`), 0);
  }
});

test("a relay that cannot work is refused with the cause", async ({ url }) => {
  await using open = createNode({
    cluster: "shop",
    storage: postgres(url, { relay: true }),
  });
  await assertRejects(() => open.start(), TypeError, "has no `secret`");
  await using node = createNode({ cluster: "shop", secret, logger: new Log() });
  const storage = postgres(url, { relay: true });
  node.use("counters", objects(Counter, { storage }));
  await assertRejects(
    () => node.start({ listen: "tcp://127.0.0.1:0" }),
    Error,
    "pass it to createNode",
  );
  assertThrows(
    // As from an environment variable, in JavaScript.
    () => postgres(url, JSON.parse('{ "relay": "false" }')),
    TypeError,
    "must be true or false",
  );
});
