/** Each URL and environment leads `psql` and devts to the same connection, unless its row says why not. */
import { createPrivateKey } from "node:crypto";
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { Log } from "../../node/tests/_support.ts";
import { Authority } from "../../transport/_certificate.ts";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { Dialer } from "./dial.ts";
import { failureOf } from "./failures.ts";
import { postgres } from "./mod.ts";
import { parseUrl } from "./url.ts";

type Outcome = "refused" | "plain" | "tls";

/**
 * A role, or "nobody" for the server without TLS; the query, with variables after it; and the outcome. Then the first
 * version of libpq that knows the parameter or the variable, or the other outcome of `psql`. `$` is the folder of the files.
 */
type Row = readonly [string, string, Outcome, (number | Outcome)?];

const ROWS: readonly Row[] = [
  ["both", "", "tls"],
  ["nobody", "", "plain"],
  ["no_tls", "", "plain"],
  ["only_tls", "", "tls"],
  ["both", "sslmode=disable", "plain"],
  ["only_tls", "sslmode=disable", "refused"],
  ["only_tls", "sslmode=allow", "tls"],
  ["no_tls", "sslmode=allow", "plain"],
  ["both", "sslmode=require", "tls"],
  ["nobody", "sslmode=require", "refused"],
  ["no_tls", "sslmode=require", "refused"],
  ["nobody", "sslmode=disable&sslmode=require", "refused"],
  ["nobody", "sslmode=disable&ssl=true", "refused"],
  ["both", "ssl=true&sslmode=require", "tls"],
  ["nobody", "requiressl=1", "refused"],
  ["nobody", " PGREQUIRESSL=1", "refused"],
  ["nobody", " PGSSLMODE=require", "refused"],
  ["nobody", "sslmode=prefer PGSSLMODE=require", "plain"],
  ["both", " PGSSLMODE=requir", "refused"],
  ["nobody", "sslmod=require", "refused"],
  ["nobody", "ssl-mode=REQUIRED", "refused"],
  ["nobody", "sslaccept=strict", "refused"],

  ["both", "sslmode=require&sslrootcert=$/root.pem", "tls"],
  ["both", "sslmode=require&sslrootcert=$/other.pem", "refused"],
  ["both", "sslmode=require&sslrootcert=$/empty.pem", "refused"],
  ["both", "sslmode=require PGSSLROOTCERT=$/other.pem", "refused"],
  ["both", " PGSSLROOTCERT=$/other.pem", "plain"],
  ["both", "sslmode=require HOME=$/stranger", "refused", 14],
  ["both", "sslmode=verify-ca HOME=$/home", "tls", 14],
  ["both", "sslmode=verify-ca", "refused"],
  ["both", "sslmode=verify-ca&sslrootcert=$/root.pem", "tls"],
  ["both", "sslrootcert=$/ssl@3/root.pem&sslmode=verify-ca", "tls"],
  ["nobody", "application_name=a@127.0.0.1/b&sslmode=require", "refused"],
  ["both", "sslmode=verify-full", "refused"],
  ["both", "sslmode=verify-full&sslrootcert=$/root.pem", "refused"],
  [
    "both",
    "sslmode=verify-full&host=localhost PGSSLROOTCERT=$/root.pem",
    "tls",
  ],
  [
    "both",
    "sslmode=verify-full&host=db.test&hostaddr=127.0.0.1 HOME=$/home",
    "tls",
    14,
  ],
  [
    "both",
    "sslmode=verify-full&host=no.test&hostaddr=127.0.0.1 HOME=$/home",
    "refused",
    14,
  ],
  ["nobody", "sslrootcert=system", "refused", 16],
  ["both", "sslrootcert=system", "refused", 16],
  ["nobody", " PGSSLROOTCERT=system", "refused", 16],
  ["both", "sslrootcert=system&sslmode=disable", "refused", 16],
  ["both", "sslmode=require&ssl_min_protocol_version=TLSv1.2", "tls"],
  ["both", "sslmode=require&ssl_min_protocol_version=TLSv1.3", "refused"],
  ["nobody", "sslnegotiation=direct", "refused", 17],
  ["both", "sslnegotiation=direct&sslmode=require", "tls", 17],

  ["known", "sslmode=require", "refused"],
  ["known", "sslcert=$/cert.pem&sslkey=$/key.pem", "tls"],
  ["known", " PGSSLCERT=$/cert.pem PGSSLKEY=$/key.pem", "tls"],
  ["known", " HOME=$/home", "tls", 14],
  ["known", "sslcertmode=disable HOME=$/home", "refused", 16],
  ["known", "sslcert=$/cert.pem&sslkey=$/locked.pem&sslpassword=open", "tls"],
  ["known", "sslcert=$/cert.pem&sslkey=$/locked.pem&sslpassword=no", "refused"],

  ["both", "sslmode=require&channel_binding=require", "tls"],
  ["both", "channel_binding=prefer", "tls"],
  ["nobody", "channel_binding=prefer", "plain"],
  ["nobody", "channel_binding=require", "refused"],
  ["nobody", " PGCHANNELBINDING=require", "refused"],
  ["no_tls", "channel_binding=require", "refused"],
  ["both", "channel_binding=require&sslmode=disable", "refused"],
  ["both", "channel_binding=yes", "refused"],
  ["clear", "channel_binding=require", "refused"],
  ["hashed", "channel_binding=require", "refused"],
  ["trusted", "channel_binding=require", "refused"],
  ["both", "require_auth=md5,scram-sha-256", "tls", 16],
  ["clear", "require_auth=scram-sha-256", "refused", 16],
  ["clear", "require_auth=!password", "refused", 16],
  ["hashed", "require_auth=!password,!none", "tls", 16],
  ["trusted", "require_auth=!none", "refused", 16],
  ["trusted", "require_auth=none", "tls", 16],
  ["both", "gssencmode=require", "refused"],
  ["both", "gssencmode=disable&target_session_attrs=read-write", "tls"],
  ["both", "target_session_attrs=standby", "refused"],
  ["both", "service=missing", "refused"],
  ["both", "connect_timeout=100&keepalives=1&keepalives_idle=30", "tls"],
  ["both", "options=-c%20work_mem%3D8MB", "tls"],
  ["both", "options=-c%20wrok_mem%3D8MB", "refused"],

  // devts is stricter.
  ["both", "sslmode=allow", "tls", "plain"],
  ["both", "ssl=true", "refused", "tls"],
  ["both", "sslrootcert=$/other.pem", "refused", "plain"],
  ["both", "sslmode=require&sslrootcert=$/missing.pem", "refused", "tls"],
  ["both", "sslmode=require&sslcrl=$/missing.pem", "refused", "tls"],
  // These are for other drivers, and protect nothing.
  ["both", "sslmode=require&pgbouncer=true&schema=public", "tls", "refused"],
  ["both", "options=-c+work_mem%3D8MB", "tls", "refused"],
];

const RULES = `host all postgres all md5
hostssl all only_tls all scram-sha-256
hostnossl all no_tls all scram-sha-256
hostssl all known all scram-sha-256 clientcert=verify-ca
host all "both" all scram-sha-256
host all clear all password
host all hashed all md5
host all trusted all trust
`;
const QUESTION =
  "select case when ssl then 'tls' else 'plain' end as outcome from pg_stat_ssl where pid = pg_backend_pid()";

/** Turns TLS on, and resolves to the folder with the files of clients. */
async function secure(server: Postgres): Promise<string> {
  const authority = await Authority.create();
  const { cert, key } = await authority.issue("localhost", "db.test");
  const other = (await Authority.create()).cert;
  const folder = `${server.folder}/client`;
  const locked = createPrivateKey(key).export({
    type: "pkcs8",
    format: "pem",
    cipher: "aes-256-cbc",
    passphrase: "open",
  });
  const files = {
    "root.pem": authority.cert,
    "ssl@3/root.pem": authority.cert,
    "other.pem": other,
    "empty.pem": "",
    "cert.pem": cert,
    "key.pem": key,
    "locked.pem": String(locked),
    "home/.postgresql/root.crt": authority.cert,
    "home/.postgresql/postgresql.crt": cert,
    "home/.postgresql/postgresql.key": key,
    "stranger/.postgresql/root.crt": other,
  };
  for (const [name, text] of Object.entries(files)) {
    const path = `${folder}/${name}`;
    await Deno.mkdir(path.replace(/[^/]*$/, ""), { recursive: true });
    await Deno.writeTextFile(path, text, { mode: 0o600 });
  }
  server.settings = {
    ssl: "on",
    "ssl_max_protocol_version": "TLSv1.2",
    "ssl_ca_file": await server.write("root.pem", authority.cert),
    "ssl_cert_file": await server.write("cert.pem", cert),
    "ssl_key_file": await server.write("key.pem", key),
    "hba_file": await server.write("hba.conf", RULES),
  };
  await server.restart();
  return folder;
}

async function psql(
  env: Record<string, string>,
  ...args: string[]
): Promise<string> {
  const { success, stdout } = await new Deno.Command(`${POSTGRES_BIN}/psql`, {
    args,
    env,
    clearEnv: true,
  }).output();
  return success ? new TextDecoder().decode(stdout).trim() : "refused";
}

/** Resolves to the outcome for devts. A refusal must end `start()`, and not make it wait. */
async function dial(url: string, env: Record<string, string>): Promise<string> {
  try {
    const client = await new Dialer(parseUrl(url), env)
      .dial(new AbortController().signal);
    const { rows } = await client.query(QUESTION).finally(() => client.end());
    return rows[0].outcome;
  } catch (error) {
    const { kind, reason } = failureOf(error);
    assert(!/hush|13 or later|fault of devts/.test(reason), reason);
    return kind === "permanent" ? "refused" : reason;
  }
}

Deno.test({
  name: "URLs mean what they mean in libpq",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    const scram = { "password_encryption": "scram-sha-256" };
    await using plain = await Postgres.start(scram);
    await using server = await Postgres.start(scram);
    await sql(plain.url, "create role nobody login password 'hush'");
    await sql(
      server.url,
      `${
        ["both", "only_tls", "no_tls", "known", "clear", "trusted"]
          .map((role) => `create role "${role}" login password 'hush';`).join(
            "",
          )
      } set password_encryption = md5; create role hashed login password 'hush'`,
    );
    const folder = await secure(server);
    const version = Number(/\d+/.exec(await psql({}, "--version")));

    for (const [role, given, expected, other] of ROWS) {
      await test.step(`${role}: ${given}`, async () => {
        const [query, ...variables] = given.replaceAll("$", folder).split(" ");
        const env = Object.fromEntries(
          [`HOME=${folder}`, "PGCONNECT_TIMEOUT=120", ...variables]
            .map((pair) => pair.split("=")),
        );
        const url = `${
          role === "nobody"
            ? plain.urlOf("postgres", role, "hush")
            : server.urlOf("postgres", role, "hush")
        }?${query}`;
        assertEquals(await dial(url, env), expected);
        if (typeof other === "number" && version < other) return;
        assertEquals(
          await psql(env, "-XAtw", url, "-c", QUESTION),
          typeof other === "string" ? other : expected,
          "psql",
        );
      });
    }

    await test.step("messages name the server that was dialled", () => {
      const env = { PGHOST: "db.test", PGPORT: "6543", PGDATABASE: "shop" };
      const titleOf = (url: string): string =>
        new Dialer(parseUrl(url), env).title;
      assertEquals(titleOf("postgres://"), "PostgreSQL at db.test:6543/shop");
      assertEquals(
        titleOf("postgres:///other?hostaddr=::1"),
        "PostgreSQL at [::1]:6543/other",
      );
    });

    await test.step("a function gives each connection its password", async () => {
      const tokens = [
        () => Promise.reject(new Error("no token")),
        () => "hush",
      ];
      const dialer = new Dialer(
        {
          ...parseUrl(plain.urlOf("postgres", "nobody", "expired")),
          password: () => tokens.shift()?.() ?? "",
        },
        { PGCONNECT_TIMEOUT: "120" },
      );
      const next = async (): Promise<void> =>
        await (await dialer.dial(new AbortController().signal)).end();
      assertEquals(failureOf(await assertRejects(next)), {
        kind: "passing",
        reason: "the function `password` fails: no token",
      });
      await next();
      assertEquals(failureOf(await assertRejects(next)).kind, "permanent");
      const client = { query: () => Promise.resolve() };
      assertThrows(() => postgres(client, { password: "hush" }), TypeError);
    });

    await test.step("a server uses that function, and warns of Prisma's schema", async () => {
      await sql(plain.url, "grant create on database postgres to nobody");
      const url = `${plain.urlOf("postgres", "nobody", "")}?schema=staging`;
      const storage = postgres(url, {
        password: () => Promise.resolve("hush"),
      });
      const logger = new Log();
      await using node = createNode({ cluster: "shop", storage, logger });
      await node.start({ listen: "tcp://127.0.0.1:0" });
      assertStringIncludes(logger.of("warn").join(), 'schema="staging"');
    });
  },
});
