import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { warningsOf } from "./parameters.ts";
import { settingsOf } from "./settings.ts";
import { parseUrl, type Target, titleOf } from "./url.ts";

const PARTS = {
  user: "app",
  password: "pw",
  host: "db.example",
  port: 6543,
  database: "shop",
};

const FORMS: readonly (readonly [string, Partial<Target>])[] = [
  ["postgres://app:pw@db.example:6543/shop", PARTS],
  [' "postgresql://app:pw@db.example:6543/shop"\r\n', PARTS],
  ["POSTGRESQL+psycopg://app:pw@db.example:6543/shop?pgbouncer=true", PARTS],
  ["jdbc:postgresql://db.example:6543/shop?user=app&password=pw", PARTS],
  ["postgres://app:pw@db.example:6543/shop?application_name=a@b", PARTS],
  [
    "postgres://app:pw@db.example:6543/shop?sslmode=require&channel_binding=require",
    { ...PARTS, sslMode: "require" },
  ],
  ["postgres://app:pw@db.example:6543/shop?ssl=true", {
    ...PARTS,
    sslMode: "verify-full",
  }],
  ["postgres://app%40eu:p%40%23@[::1]/a%20b", {
    user: "app@eu",
    password: "p@#",
    host: "::1",
    database: "a b",
  }],
  ["postgres://app:a@b/c#d?e:100%@db.example:6543/shop", {
    ...PARTS,
    password: "a@b/c#d?e:100%",
  }],
  ["postgres://app:12/3@db.example:6543/shop", { ...PARTS, password: "12/3" }],
  ["postgres:///shop?host=/run/postgresql", {
    host: "/run/postgresql",
    database: "shop",
  }],
  ["postgres://app@%2Frun%2Fpostgresql/shop", {
    user: "app",
    host: "/run/postgresql",
    database: "shop",
  }],
  [
    "postgres://app:pw@db.example:6543/shop?sslrootcert=/etc/openssl@3/cert.pem&sslmode=verify-ca",
    { ...PARTS, sslMode: "verify-ca" },
  ],
  ["postgres://app:pw@db.example:6543/shop?unknown=a@b/c&sslmode=require", {
    ...PARTS,
    sslMode: "require",
  }],
  ["postgres://db.example?user=app@eu&password=a#b@c/d", {
    host: "db.example",
    user: "app@eu",
    password: "a#b@c/d",
  }],
  ["postgres://app:pw@db.example:6543/shop@eu", {
    ...PARTS,
    database: "shop@eu",
  }],
  ["postgres://localhost", { host: "localhost" }],
];

for (const [url, expected] of FORMS) {
  Deno.test(`parseUrl() reads ${JSON.stringify(url)}`, () => {
    const { parameters: _, ...parts } = parseUrl(url);
    assertEquals(parts, expected);
  });
}

Deno.test("parseUrl() refuses other strings with the cause, and without their password", () => {
  for (
    const [url, cause] of [
      ["", "Is an environment variable missing?"],
      ["mysql://app:hush@db/shop", "must have the form"],
      ["host=db password=hush", "must have the form"],
      ["postgres://app:hush@db:99999/shop", "its port"],
      ["postgres://app:hush@a:1,b:2/shop", "several hosts"],
      ["postgres://app:hush@a,b/shop", "several hosts"],
      ["postgres://app:hush@db/shop?sslmode=yes", "its sslmode"],
    ] as const
  ) {
    const { message } = assertThrows(() => parseUrl(url), TypeError, cause);
    assert(!message.includes("hush"));
  }
});

/** Matches a password that completes a URL with a path and a named parameter, whose value may contain an `@`. */
const AMBIGUOUS = /(^\d*|@[^/?#]*)\/[^?#]*\?([^=@#]*&)?[a-z]\w{2,}=/;

Deno.test("parseUrl() needs a password encoded if it reads as a port, a path and a parameter", () => {
  const password = "1/b?aaa=a";
  const read = (typed: string): Target =>
    parseUrl(`postgres://app:${typed}@db.example/shop`);
  assertEquals(titleOf(read(password)), "PostgreSQL at app:1/b");
  assertEquals(read(encodeURIComponent(password)).password, password);
});

testSeeds(
  "parseUrl() finds any password that is encoded or unambiguous",
  1,
  async (seed) => {
    const password = fc.string({
      unit: fc.constantFrom(..."ab1@:/?#=&[]+ "),
      minLength: 1,
    });
    await fc.assert(
      fc.property(password, fc.boolean(), (password, isEncoded) => {
        fc.pre(isEncoded || !AMBIGUOUS.test(password));
        const typed = isEncoded ? encodeURIComponent(password) : password;
        const target = parseUrl(
          `postgres://app:${typed}@db.example:6543/shop?sslmode=require`,
        );
        assertEquals(
          [target.password, titleOf(target)],
          [password, "PostgreSQL at db.example:6543/shop"],
        );
      }),
      { seed, numRuns: 3_000 },
    );
  },
);

testSeeds(
  "the value of a parameter never changes the host or the mode",
  1,
  async (seed) => {
    const value = fc.string({ unit: fc.constantFrom(..."ab1@:/?#[]. ") });
    const start = fc.constantFrom("", "app@", "app:pw@", "app:p@w@");
    const path = fc.constantFrom("", "/", "/shop");
    await fc.assert(
      fc.property(start, path, value, (start, path, value) => {
        const { host, sslMode, parameters } = parseUrl(
          `postgres://${start}db.example:6543${path}?sslkey=${value}&sslmode=require`,
        );
        assertEquals(
          [host, sslMode, parameters.get("sslkey")],
          ["db.example", "require", value],
        );
      }),
      { seed, numRuns: 3_000 },
    );
  },
);

Deno.test("a warning names the parameters without effect, and no values", () => {
  const warnings = (query: string, schema = "devts"): string =>
    warningsOf(parseUrl(`postgres://db/shop?${query}`).parameters, schema)
      .join();
  assertEquals(warnings("sslmode=require&pgbouncer=true&sslsni=1"), "");
  assertEquals(
    warnings("pool_timeout=hush&sslsni=0"),
    'postgres() ignores these parameters of its URL: "pool_timeout", "sslsni"',
  );
  assert(warnings("schema=staging").includes('uses the schema "devts"'));
  assertEquals(warnings("schema=staging", "staging"), "");
});

Deno.test("timeouts in the spelling of other drivers get a warning, and stop no server", () => {
  const target = parseUrl(
    "postgres://db/shop?connect_timeout=10s&keepalives=true&keepalives_idle=30",
  );
  assertEquals(settingsOf(target, {}).values, {
    host: "db",
    dbname: "shop",
    "keepalives_idle": "30",
  });
  assertEquals(warningsOf(target.parameters, "devts"), [
    'postgres() ignores these parameters of its URL: "connect_timeout", "keepalives"',
  ]);
});

Deno.test("no message has a part of a password that is in the wrong place", () => {
  const messagesOf = (url: string): string => {
    try {
      const target = parseUrl(`postgres://${url}`);
      settingsOf(target, {});
      return [
        titleOf(target),
        target.user,
        ...warningsOf(target.parameters, "devts"),
      ].join();
    } catch (error) {
      return String(error);
    }
  };
  for (
    const [url, remedy] of [
      ["db/shop?password=k7&hush", "%26"],
      ["db/shop?password=k7&hush=1&user=app", "%26"],
      ["db/shop?password=k7&hushssl", "%26"],
      ["db/shop;user=app;password=hush", "must follow a ?"],
      ["db/shop&password=hush", "must follow a ?"],
      ["db;Pwd=hush", "must follow a ?"],
      ["db/shop?user=app;password=hush", "must follow a ?"],
      ["db/shop?schema=a?password=hush", "must follow a ?"],
    ] as const
  ) {
    const text = messagesOf(url);
    assert(text.includes(remedy) && !text.includes("hush"), text);
  }
});
