/** Passes the results and errors of real libraries through a step, its replay and a job. */
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { assert, assertEquals, assertThrows } from "@std/assert";
import { generateText } from "ai";
import { sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { integer, numeric, pgTable } from "drizzle-orm/pg-core";
import { Kysely, PostgresDialect } from "kysely";
import { Buffer } from "node:buffer";
import pg from "pg";
import postgresJs from "postgres";
import { DataTypes, Sequelize } from "sequelize";
import Stripe from "stripe";
import type { Step } from "@devts/devts/workflows";
import { propertiesOf } from "@devts/node/internal";
import { prismaClient } from "../../devts/postgres/_prisma.ts";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { passed } from "../../devts/work/tests/_passage.ts";

const KEY = "sk_test_secret";
/** Expects that reading a property throws. */
const OMITTED = Symbol("omitted");
const PDF = Buffer.from("%PDF");
const AT = new Date(0);
const TABLE = `
  create table items (id int primary key, price numeric, pdf bytea, at timestamptz);
  insert into items values (1, 9.9, '%PDF', to_timestamp(0))`;
const DUPLICATE = "insert into items (id) values (1)";

/** A call of a library, and what its result or error has at some paths. */
type Call = readonly [() => unknown, Readonly<Record<string, unknown>>];

interface Library {
  readonly calls: readonly Call[];
  close?(): PromiseLike<unknown>;
}

type Libraries = Readonly<Record<string, (url: string) => Library>>;

const DATABASES: Libraries = {
  "Prisma"(url) {
    const prisma = prismaClient(url);
    return {
      calls: [
        [() => prisma.$queryRawUnsafe("select * from items"), {
          "0.price": "9.9",
          "0.pdf": new Uint8Array(PDF),
          "0.at": AT,
        }],
        [() => prisma.$executeRawUnsafe(DUPLICATE), {
          name: "PrismaClientKnownRequestError",
          code: "P2010",
          clientVersion: "7.10.1",
          meta: undefined,
        }],
      ],
      close: () => prisma.$disconnect(),
    };
  },
  "Drizzle"(url) {
    const db = drizzle(url);
    const items = pgTable("items", { id: integer(), price: numeric() });
    return {
      calls: [
        [() => db.select().from(items), { 0: { id: 1, price: "9.9" } }],
        [() => db.execute(sql`select pdf from items`), {
          rowCount: 1,
          "rows.0": { pdf: PDF },
          "fields.0.name": "pdf",
          _types: OMITTED,
        }],
        [() => db.insert(items).values({ id: 1 }), {
          name: "DrizzleQueryError",
          params: undefined,
          "cause.code": "23505",
          "cause.constraint": "items_pkey",
        }],
      ],
      close: () => db.$client.end(),
    };
  },
  "Kysely"(connectionString) {
    const pool = new pg.Pool({ connectionString });
    const db = new Kysely<{ items: { id: number } }>({
      dialect: new PostgresDialect({ pool }),
    });
    return {
      calls: [
        [() => db.selectFrom("items").selectAll().execute(), { "0.pdf": PDF }],
        [() => db.updateTable("items").set({ id: 1 }).executeTakeFirst(), {
          numUpdatedRows: 1n,
        }],
        [() => db.insertInto("items").values({ id: 1 }).execute(), {
          code: "23505",
          constraint: "items_pkey",
        }],
      ],
      close: () => db.destroy(),
    };
  },
  "Sequelize"(url) {
    const db = new Sequelize(url, { logging: false, dialectModule: pg });
    const Item = db.define(
      "item",
      { price: DataTypes.DECIMAL, pdf: DataTypes.BLOB, at: DataTypes.DATE },
      { timestamps: false },
    );
    return {
      calls: [
        [() => Item.findAndCountAll(), {
          count: 1,
          "rows.0.price": "9.9",
          "rows.0.pdf": PDF,
          "rows.0.at": AT,
          "rows.0.dataValues": OMITTED,
        }],
        [() => Item.create({ id: 1 }), {
          name: "SequelizeUniqueConstraintError",
          parent: undefined,
        }],
      ],
      close: () => db.close(),
    };
  },
  "postgres.js"(url) {
    const query = postgresJs(url);
    return {
      calls: [
        [() => query`select * from items`, { "0.pdf": PDF, count: 1 }],
        [() => query`update items set id = 2 where false`, {
          length: 0,
          count: 0,
          command: "UPDATE",
          // It has the key that cancels queries.
          state: OMITTED,
        }],
        [() => query.unsafe(DUPLICATE), {
          name: "PostgresError",
          code: "23505",
          "constraint_name": "items_pkey",
        }],
      ],
      close: query.end,
    };
  },
};

function stripeAt(url: string): Stripe {
  const { hostname: host, port } = new URL(url);
  const httpClient = Stripe.createFetchHttpClient();
  return new Stripe(KEY, { host, port, protocol: "http", httpClient });
}

const SERVICES: Libraries = {
  "Stripe"(url) {
    const stripe = stripeAt(url);
    return {
      calls: [
        [() => stripe.subscriptions.create({ customer: "cus_1" }), {
          id: "sub_1",
          "items.data.0.price.unit_amount_decimal": "990.5",
          lastResponse: undefined,
        }],
        [() => stripe.paymentIntents.create({ amount: 1, currency: "eur" }), {
          name: "StripeCardError",
          type: "StripeCardError",
          code: "card_declined",
          "decline_code": "insufficient_funds",
          statusCode: 402,
          headers: undefined,
        }],
      ],
    };
  },
  "the AI SDK"(baseURL) {
    const mock = createOpenAICompatible({ name: "mock", baseURL, apiKey: KEY });
    const ask = (model: string): Promise<unknown> =>
      generateText({ model: mock(model), prompt: "Hi", maxRetries: 0 });
    return {
      calls: [
        [() => ask("small"), {
          text: "Hello",
          finishReason: "stop",
          "usage.totalTokens": 3,
          "steps.0.text": "Hello",
          toolCalls: [],
        }],
        [() => ask("busy"), {
          name: "AI_APICallError",
          statusCode: 429,
          isRetryable: true,
          requestBodyValues: undefined,
        }],
      ],
    };
  },
};

/** Answers as the APIs of Stripe and OpenAI do. */
async function answer(request: Request): Promise<Response> {
  const [{ pathname }, body] = [new URL(request.url), await request.text()];
  if (pathname === "/v1/subscriptions") {
    const price = { object: "price", "unit_amount_decimal": "990.5" };
    const items = { object: "list", data: [{ price }] };
    return Response.json({ id: "sub_1", object: "subscription", items });
  }
  if (pathname === "/v1/payment_intents") {
    const error = {
      type: "card_error",
      code: "card_declined",
      "decline_code": "insufficient_funds",
      message: "Your card has insufficient funds.",
    };
    return Response.json({ error }, { status: 402 });
  }
  if (body.includes("busy")) {
    return Response.json({ error: { message: "Slow down" } }, { status: 429 });
  }
  const message = { role: "assistant", content: "Hello" };
  return Response.json({
    id: "chat_1",
    choices: [{ message, "finish_reason": "stop" }],
    usage: { "prompt_tokens": 2, "completion_tokens": 1, "total_tokens": 3 },
  });
}

async function check({ calls, close }: Library): Promise<void> {
  try {
    for (const [call, expected] of calls) {
      for (const copy of await passed(call)) {
        for (const [path, value] of Object.entries(expected)) {
          const read = (): unknown =>
            path.split(".").reduce((at, name) => propertiesOf(at)[name], copy);
          if (value === OMITTED) assertThrows(read, TypeError, "not stored");
          else assertEquals(read(), value, path);
        }
        const text = Deno.inspect(copy, { depth: 32, showHidden: true });
        assert(!text.includes(KEY), text);
      }
    }
  } finally {
    await close?.();
  }
}

/** The libraries leave timers behind. */
const UNSANITIZED = { sanitizeOps: false, sanitizeResources: false };

Deno.test("results and errors of databases pass", {
  ...UNSANITIZED,
  ignore: !POSTGRES_BIN,
}, async (t) => {
  await using server = await Postgres.start();
  const url = server.urlOf("postgres");
  const setup = postgresJs(url);
  await setup.unsafe(TABLE).finally(setup.end);
  for (const [name, connect] of Object.entries(DATABASES)) {
    await t.step(name, () => check(connect(url)));
  }
});

Deno.test("results and errors of services pass", UNSANITIZED, async (t) => {
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    answer,
  );
  const url = `http://127.0.0.1:${server.addr.port}`;
  for (const [name, connect] of Object.entries(SERVICES)) {
    await t.step(name, () => check(connect(url)));
  }
});

/** Is only compiled: a type shows a decimal as a string, and that of plain data stays. */
export async function typesOfStripe(step: Step, stripe: Stripe): Promise<void> {
  const price = await step.do("a", () => stripe.prices.retrieve("price_1"));
  price.unit_amount_decimal satisfies string | null;
  const customer = await step.do("b", () => stripe.customers.create({}));
  customer satisfies Stripe.Customer;
  const payment = await step.do(
    "c",
    ({ id }) => stripe.paymentIntents.retrieve(id),
  );
  payment satisfies Stripe.PaymentIntent;
}
