/**
 * A client of `bench/topics` for NATS JetStream, Redis Streams or a plain table. All send MessagePack, and fetch
 * 1,000 messages at a time.
 *
 * @module
 */
// @ts-ignore -- installed when it is first needed
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
// @ts-ignore -- installed when it is first needed
import { connect } from "@nats-io/transport-node";
// @ts-ignore -- installed when it is first needed
import { Redis } from "ioredis";
// @ts-ignore -- installed when it is first needed
import { Packr } from "msgpackr/pack";
// @ts-ignore -- installed when it is first needed
import pg from "pg";
import { type Log, type Order, serveLog } from "./topics_client.ts";

const FETCH = 1_000;
const packr = new Packr({ useRecords: false });

/** Its batches are pipelined publishes. Its consumer acknowledges each message, and keeps no order across retries. */
async function jetStream(place: string): Promise<Log> {
  const connection = await connect({ servers: place });
  const [client, manager] = [
    jetstream(connection),
    await jetstreamManager(connection),
  ];
  await manager.streams.add({ name: "orders", subjects: ["orders"] });
  const publish = (order: Order): Promise<unknown> =>
    client.publish("orders", packr.pack(order));
  let start = {};
  const receive =
    (isConsumer: boolean): Log["consume"] => async (count, handle) => {
      if (isConsumer) {
        await manager.consumers.add("orders", {
          ...start,
          "durable_name": "billing",
          "ack_policy": "explicit",
          "max_ack_pending": 10 * FETCH,
        });
      }
      const consumer = await client.consumers.get(
        "orders",
        isConsumer ? "billing" : start,
      );
      // A callback takes less CPU time than the iterator.
      const { promise, resolve } = Promise.withResolvers<void>();
      const messages = await consumer.consume({
        "max_messages": FETCH,
        callback(message: { readonly data: Uint8Array; ack(): void }) {
          handle(packr.unpack(message.data));
          if (isConsumer) message.ack();
          if (--count === 0) resolve();
        },
      });
      await promise;
      await messages.close();
      await connection.flush();
      await consumer.delete();
    };
  return {
    publish,
    publishMany: (orders) => Promise.all(orders.map(publish)),
    size: async () => (await manager.streams.info("orders")).state.messages,
    async mark() {
      const { state } = await manager.streams.info("orders");
      start = {
        "deliver_policy": "by_start_sequence",
        "opt_start_seq": state.last_seq + 1,
      };
    },
    consume: receive(true),
    replay: receive(false),
  };
}

/** Its consumer acknowledges each fetch with one command, and keeps no order across workers. */
async function redisStreams(place: string): Promise<Log> {
  const redis = new Redis(place, { enableAutoPipelining: true });
  await redis.xgroup("CREATE", "orders", "billing", "$", "MKSTREAM");
  const publish = (order: Order): Promise<unknown> =>
    redis.xadd("orders", "*", "data", packr.pack(order));
  let mark = "";
  type Entry = [id: Uint8Array, fields: [Uint8Array, Uint8Array]];
  return {
    publish,
    publishMany: (orders) => Promise.all(orders.map(publish)),
    size: () => redis.xlen("orders"),
    async mark() {
      [[mark] = ["0-0"]] = await redis.xrevrange(
        "orders",
        "+",
        "-",
        "COUNT",
        1,
      );
    },
    async consume(count, handle) {
      await redis.xgroup("SETID", "orders", "billing", mark);
      const group = ["GROUP", "billing", "a", "COUNT", FETCH];
      while (count > 0) {
        const [[, entries]]: [[unknown, Entry[]]] = await redis
          .xreadgroupBuffer(...group, "STREAMS", "orders", ">");
        for (const [, [, data]] of entries) handle(packr.unpack(data));
        await redis.xack("orders", "billing", ...entries.map(([id]) => id));
        count -= entries.length;
      }
    },
    async replay(count, handle) {
      for (let after = mark; count > 0;) {
        const entries: Entry[] = await redis
          .xrangeBuffer("orders", `(${after}`, "+", "COUNT", FETCH);
        for (const [, [, data]] of entries) handle(packr.unpack(data));
        after = String(entries.at(-1)?.[0]);
        count -= entries.length;
      }
    },
  };
}

/** Its consumer is one reader with an offset, without leases or retries. It can skip rows that commit late. */
async function table(place: string): Promise<Log> {
  const pool = new pg.Pool({ connectionString: place });
  await pool.query(
    `create table if not exists orders (n bigserial primary key, key text, data bytea);
    create table if not exists consumers (n bigint)`,
  );
  const query = (text: string, ...values: unknown[]) =>
    pool.query({ name: text.slice(0, 60), text, values });
  let mark = 0;
  const receive =
    (isConsumer: boolean): Log["consume"] => async (count, handle) => {
      for (let after = mark; count > 0;) {
        const { rows } = await query(
          `select n, data from orders where n > $1 order by n limit ${FETCH}`,
          after,
        );
        for (const { data } of rows) handle(packr.unpack(data));
        after = rows.at(-1).n;
        if (isConsumer) await query("update consumers set n = $1", after);
        count -= rows.length;
      }
    };
  return {
    publish: (order) =>
      query(
        "insert into orders (key, data) values ($1, $2)",
        order.user,
        packr.pack(order),
      ),
    publishMany: (orders) =>
      query(
        "insert into orders (key, data) select * from unnest($1::text[], $2::bytea[])",
        orders.map(({ user }) => user),
        orders.map((order) => packr.pack(order)),
      ),
    size: async () =>
      Number((await query("select count(*) from orders")).rows[0].count),
    async mark() {
      await query("delete from consumers");
      const { rows } = await query(
        "insert into consumers select coalesce(max(n), 0) from orders returning n",
      );
      mark = rows[0].n;
    },
    consume: receive(true),
    replay: receive(false),
  };
}

await serveLog((args) => {
  const place = args.text("storage");
  if (place.startsWith("nats:")) return jetStream(place);
  return place.startsWith("redis:") ? redisStreams(place) : table(place);
});
