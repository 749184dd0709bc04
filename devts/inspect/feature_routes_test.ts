/** The routes that read and change features, on a node that has none of them. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { inspect, type InspectOptions } from "@devts/devts/inspect";
import { memoryRegisters } from "@devts/node/coordination";
import { KeyedObject, LogObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { pass, passFor } from "../../node/tests/_support.ts";
import { virtualWorld } from "../../node/tests/_world.ts";
import { jobs, PermanentError, RetryLater } from "../jobs/mod.ts";
import { sessions } from "../sessions/mod.ts";
import { topic } from "../topics/mod.ts";
import { workflow } from "../workflows/mod.ts";
import type { ClusterView } from "./cluster.ts";
import type { Page } from "./data/source.ts";
import type { Answers } from "./feature_routes.ts";
import { servePage } from "./server.ts";

const credential = "a credential of a test";
const HEADERS = {
  authorization: `Basic ${btoa(`grace:${credential}`)}`,
  "x-devts": "action",
};
const EMAIL = "ada@example.com";
const PERSON = {
  email: EMAIL,
  more: new Map([["email", EMAIL]]),
  mixed: new Map<unknown, string>([[1, "one"], ["email", EMAIL]]),
  channels: [["email", "sms"]],
  towns: ["Oslo", ["Oslo", 1]],
  city: "Oslo",
};
const SESSION = "0123456789abcdef0123456789abcdef";
const ALARM = Date.UTC(2100, 0);
/** A request for each route that shows data. */
const READS = [
  "ui.job?name=mails&id=o1",
  "ui.jobs?name=mails&state=failed",
  "ui.letters?name=sales&id=audit",
  "ui.matches?filter=o1",
  "ui.messages?name=sales",
  "ui.object?name=orders&id=o1",
  "ui.objects?name=orders&filter=size=1",
  "ui.run?name=checkout&id=o1",
  "ui.runs?name=checkout&state=failed",
  "ui.stuck?name=orders",
  "rows?name=orders&key=o1",
];
const PUBLIC = [
  "cluster",
  "run?workflow=checkout&id=o1",
  "runs?workflow=checkout&state=failed",
];

Deno.test("the routes of features", async (test) => {
  await using world = virtualWorld();
  const wait = <T>(promise: Promise<T>): Promise<T> =>
    passFor(world.clock, promise, 1e9);
  const { node: server, log: serverLog } = world.add("server");
  const { node, log } = world.add("laptop");
  const stored = { registers: memoryRegisters(), storage: memoryStorage() };
  const fail = (): never => {
    throw new PermanentError("no mailbox");
  };
  class Ledger extends KeyedObject {
    book(): void {
      throw new Error("no mailbox");
    }
  }
  class Order extends LogObject<unknown> {
    place(): void {
      this.store.set("person", PERSON);
    }
    fill(): void {
      for (let n = 0; n < 30; n++) this.log.append(PERSON);
      this.setAlarm(ALARM);
      this.publish(ledgers.get("main"), "book");
    }
    override onAlarm(): void {}
  }
  const labels = (): { email: string; size: number } => ({
    email: EMAIL,
    size: 1,
  });
  const ledgers = server.use("ledgers", objects(Ledger, stored));
  const orders = server.use("orders", objects(Order, { ...stored, labels }));
  const logins = server.use("logins", sessions(stored));
  const mails = server.use("mails", jobs<unknown>(stored));
  const sales = server.use("sales", topic<unknown>(stored));
  const checkout = server.use(
    "checkout",
    workflow(async (step, input: unknown) => {
      if (input === "waits") return await step.waitFor("go");
      await step.do("look", () => PERSON);
      await step.do("long", () => ({ ...PERSON, text: "x".repeat(5_000) }));
      return await step.call("mail", mails, input);
    }, { ...stored, labels }),
  );
  const careful = server.use(
    "careful",
    workflow(async (step) => {
      await step.do("own", fail).catch(() => {});
      await step.call("child", checkout, PERSON).catch(() => {});
    }, stored),
  );
  mails.work(fail);
  sales.consume("audit", fail);
  inspect(server);
  await wait(node.join(await wait(server.listen("memory://server"))));

  await test.step("a failure that a run handles is no warning, and one that fails the run is one", async () => {
    const failures = (level: "info" | "warn"): string[] =>
      serverLog.of(level).filter((line) => line.includes("has failed"));
    await wait(careful.result(await wait(careful.start(undefined))));
    assertEquals([failures("info").length, failures("warn")], [3, []]);
    await wait(checkout.start(PERSON, { id: "o1" }));
    await assertRejects(() => wait(checkout.result("o1")));
    assertEquals(failures("warn").length, 1);
    assertMatch(
      failures("warn").join(),
      /the run "o1" has failed.*no mailbox/s,
    );
  });

  await wait(Promise.all(
    Array.from({ length: 30 }, (_, n) => [
      orders.get(`o${n}`).place(),
      mails.add(PERSON, { id: `o${n}` }),
      sales.publish(PERSON),
      checkout.start("waits", { id: `w${n}` }),
    ]).flat(),
  ));
  await wait(orders.get("o1").fill());
  await wait(logins.create(SESSION, { email: EMAIL }, 1e10));
  await pass(world.clock, 5_000);

  async function request(
    path: string,
    options: InspectOptions = { credential, allowActions: true },
    init: RequestInit = {},
  ): Promise<[status: number, body: string]> {
    const sent = new Request(`http://localhost/${path}`, {
      headers: HEADERS,
      ...init,
    });
    const response = await wait(
      inspect(node, options)(sent, { remoteAddr: { hostname: "127.0.0.1" } }),
    );
    return [response.status, await response.text()];
  }
  async function read<R extends keyof Answers>(
    route: R,
    query: string,
  ): Promise<Answers[R]> {
    const [status, body] = await request(`${route}?${query}`);
    assertEquals(status, 200, body);
    return JSON.parse(body);
  }
  const post = (action: string, ...args: string[]): RequestInit => ({
    method: "POST",
    body: JSON.stringify({ action, args }),
  });
  const act = async (action: string, ...args: string[]): Promise<number> =>
    (await request("ui.action", undefined, post(action, ...args)))[0];

  await test.step("without a credential, even this machine gets only the probes", async () => {
    assertEquals((await request("health", {}))[0], 200);
    for (const path of [...READS, ...PUBLIC, "", "metrics", "members"]) {
      assertEquals((await request(path, {}))[0], 403, path);
      assertEquals(
        (await request(path, { credential }, { headers: {} }))[0],
        401,
        path,
      );
    }
    for (const path of PUBLIC) {
      const [status, body] = await request(path);
      assertEquals(
        [status, /ada@|Oslo|"labels"/.test(body)],
        [200, false],
        path,
      );
    }
    assertEquals(
      (await request("ui.action", {}, post("jobs pause", "mails")))[0],
      403,
    );
  });

  await test.step("the credential for metrics opens nothing else", async () => {
    const other = "another long credential";
    const options = { credential: other, metricsCredential: credential };
    const status = async (
      ...args: Parameters<typeof request>
    ): Promise<number> => (await request(...args))[0];
    assertEquals(await status("metrics", options), 200);
    for (const path of [...READS, ...PUBLIC, "", "explain/metrics"]) {
      assertEquals(await status(path, options), 401, path);
    }
    for (const path of ["ui.action", "retry/mails/metrics"]) {
      assertEquals(
        await status(path, options, post("jobs pause", "mails")),
        401,
      );
    }
    assertEquals(
      await status("metrics", { credential, metricsCredential: other }),
      200,
    );
    assertEquals(await status("metrics", { metricsCredential: other }), 401);
    for (const metricsCredential of [credential, ""]) {
      assertThrows(
        () => inspect(node, { credential, metricsCredential }),
        TypeError,
      );
    }
  });

  await test.step("redact reaches every value, and hides it if it throws", async () => {
    const redact = (name: string, value: unknown): unknown =>
      name === "email" || name === "error" ? "***" : value;
    const secrets = /ada@|no mailbox/;
    for (const path of [...READS, ...PUBLIC]) {
      assertMatch((await request(path))[1], secrets, path);
      for (
        const [one, mark] of [[redact, "***"], [fail, "(hidden)"]] as const
      ) {
        const [, body] = await request(path, { credential, redact: one });
        assert(!secrets.test(body) && body.includes(mark), `${path}: ${body}`);
      }
    }
    assertMatch(
      (await request("ui.job?name=mails&id=o1", { credential, redact }))[1],
      /Oslo/,
    );
    assertEquals(
      (await request("rows?name=checkout&key=run/o1", { credential, redact }))[
        0
      ],
      403,
    );
    // @ts-expect-error: it takes no list of names
    assertThrows(() => inspect(node, { redact: ["email"] }), TypeError);
  });

  await test.step("redact gets each element of an array, and takes no array for a Map", async () => {
    const redact = (name: string, value: unknown): unknown =>
      name === "email" || value === "Oslo" ? "***" : value;
    for (
      const path of ["ui.job?name=mails&id=o1", "ui.run?name=checkout&id=o1"]
    ) {
      const [, body] = await request(path, { credential, redact });
      assert(body.includes("sms") && !/Oslo|ada@/.test(body), body);
    }
  });

  await test.step("redact learns the name of a step", async () => {
    const [, body] = await request("ui.run?name=checkout&id=o1", {
      credential,
      redact: (_, value, { step }) => step ? `in ${step}` : value,
    });
    const { steps, input }: Answers["ui.run"] = JSON.parse(body);
    assertEquals(
      [steps[0]?.result, steps[2]?.error?.message],
      ['"in look"', "in mail"],
    );
    assertMatch(input, /Oslo/);
  });

  await test.step("the search box takes what `devts find` takes or prints", async () => {
    for (
      const [filter, expected, why] of [
        [`email="${EMAIL}" size=1`, "checkout,orders", /more matches/],
        ["orders size=1", "orders", /more matches/],
        ["size=1 state=failed", "checkout", /^$/],
        ['"w1"', "checkout", /^$/],
        [`email=${EMAIL} size=2`, "", /was for email=.* size="2"\.$/],
        ["size=1 size=2", "", /each label once/],
      ] as const
    ) {
      const { items, note = "" } = await read(
        "ui.matches",
        `${new URLSearchParams({ filter })}`,
      );
      assertEquals(
        [...new Set(items.map((one) => one.feature))].join(),
        expected,
      );
      assertMatch(note, why);
    }
  });

  await test.step("sessions stay secret", async () => {
    for (const route of ["ui.objects", "ui.object"]) {
      assertEquals(
        (await request(`${route}?name=logins&id=${SESSION}`))[0],
        403,
      );
    }
    assertEquals((await read("ui.matches", `filter=${SESSION}`)).items, []);
  });

  await test.step("two pages have each item once", async () => {
    for (
      const [route, query, count] of [
        ["ui.objects", "name=orders", 30],
        ["ui.objects", "name=orders&filter=size=1", 30],
        ["ui.jobs", "name=mails&state=failed", 32],
        ["ui.runs", "name=checkout&state=running", 30],
        ["ui.runs", "name=checkout&state=running&filter=size=1", 30],
        ["ui.messages", "name=sales", 30],
        ["ui.letters", "name=sales&id=audit", 30],
      ] as const
    ) {
      const first: Page<object> = await read(route, query);
      const second: Page<object> = await read(
        route,
        `${query}&after=${encodeURIComponent(first.next ?? "")}`,
      );
      const all = [...first.items, ...second.items].map((one) =>
        JSON.stringify(one)
      );
      assertEquals(
        [first.items.length, all.length, new Set(all).size, second.next],
        [25, count, count, null],
        query,
      );
    }
  });

  await test.step("an object has its own alarm, the end of its log, and its outbox", async () => {
    const { alarm, details } = await read("ui.object", "name=orders&id=o1");
    const { id = "", ...item } = details?.outbox[0] ?? { id: "" };
    assertEquals(
      [alarm, details?.log.length, details?.log.at(-1)?.[0]],
      [ALARM, 20, 29],
    );
    assertMatch(Object.values(item).join(), /^ledgers,main,book,.*no mailbox/);
    assertEquals(
      [await act("stuck retry", id), await act("stuck discard", id)],
      [200, 200],
    );
    assertEquals(
      (await read("ui.object", "name=orders&id=o1")).details?.outbox,
      [],
    );
  });

  await test.step("a large value is cut", async () => {
    await wait(mails.add("x".repeat(100_000), { id: "large" }));
    assertMatch(
      (await read("ui.job", "name=mails&id=large")).data ?? "",
      /^"x{19999}… \(100002 characters\)$/,
    );
  });

  await test.step("an action is refused from another origin, also by the command's server", async () => {
    using page = await servePage(node, 0, credential);
    const pause = async (
      headers: Record<string, string>,
    ): Promise<[number, boolean]> => {
      const response = await wait(
        fetch(`${page.url}ui.action`, {
          ...post("jobs pause", "mails"),
          headers: { ...HEADERS, ...headers },
        }),
      );
      await response.text();
      return [response.status, (await wait(mails.stats())).paused];
    };
    assertEquals(await pause({ "x-devts": "" }), [403, false]);
    assertEquals(await pause({ "sec-fetch-site": "same-site" }), [403, false]);
    assertEquals(await pause({ origin: "http://other.example" }), [403, false]);
    const [status, why] = await request(
      "ui.action",
      undefined,
      {
        ...post("jobs pause", "mails"),
        headers: { ...HEADERS, origin: "http://localhost:8080" },
      },
    );
    assertEquals([status, why.includes("with its port")], [403, true]);
    assertEquals(await pause({ origin: "null" }), [403, false]);
    assertEquals(await pause({ origin: new URL(page.url).origin }), [
      200,
      true,
    ]);
  });

  await test.step("actions change what they name, and are logged without data", async () => {
    assertEquals(
      [
        await act("jobs retry", "mails", "o1"),
        await act("jobs retry", "mails", "o1"),
      ],
      [200, 409],
    );
    await act("jobs remove", "mails", "large");
    await act("jobs retry-all", "mails");
    // The job of a failed run waits again once that run has continued.
    await pass(world.clock, 5_000);
    // One job is left, whose failure a run has handled.
    const { ready, failed } = await wait(mails.stats());
    assertEquals([ready, failed], [31, 1]);
    await act("jobs resume", "mails");
    assertEquals((await wait(mails.stats())).paused, false);

    await act("workflows send", "checkout", "w1", "go", '"Oslo"');
    assertMatch(JSON.stringify(await wait(checkout.result("w1"))), /Oslo/);
    await act("workflows send", "checkout", "w5", "go", "1234567890123456789");
    assertMatch(
      JSON.stringify(await wait(checkout.result("w5"))),
      /1234567890123456789/,
    );
    await act("workflows cancel", "checkout", "w2");
    await assertRejects(() => wait(checkout.result("w2")), Error, "cancel");
    await act("workflows remove", "checkout", "w3");
    assertEquals(await act("workflows send", "checkout", "w3", "go"), 409);

    await act("topics discard", "sales", "audit", "0");
    assertEquals((await wait(sales.stats())).consumers[0]?.failed, 29);
    assertEquals(await act("topics retry", "sales", "audit", "all"), 200);
    const lines = log.of("info").join("\n");
    assertMatch(
      lines,
      /"grace" at 127.0.0.1 runs workflows send "checkout" "w1" "go"$/m,
    );
    assertMatch(lines, /jobs retry "mails" "o1" has changed nothing/);
  });

  await test.step("pages reach dead letters that exceed one reply, and a discard shifts none", async () => {
    const films = server.use("films", topic<string>(stored));
    films.consume("cut", fail);
    const length =
      server.use("limit", (scope) => ({ max: scope.maxMessage })).max / 16;
    for (let n = 0; n < 27; n++) await wait(films.publish("x".repeat(length)));
    await pass(world.clock, 5_000);
    const { next } = await read("ui.letters", "name=films&id=cut");
    await act("topics discard", "films", "cut", "0");
    const { items } = await read(
      "ui.letters",
      `name=films&id=cut&after=${next}`,
    );
    assertEquals(items.map(({ position }) => position), [25, 26]);
  });

  await test.step("a job keeps its last five errors, which a postponement is not among", async () => {
    const flaky = server.use(
      "flaky",
      jobs<null>({ ...stored, attempts: 9, backoff: 1 }),
    );
    let calls = 0;
    flaky.work((_, { attempt }) => {
      if (++calls === 4) throw new RetryLater(1);
      if (attempt < 7) throw new Error(String(attempt).repeat(300));
    });
    await wait(flaky.result(await wait(flaky.add(null, { id: "a" }))));
    const { failures } = await read("ui.job", "name=flaky&id=a");
    assertEquals(
      failures.map(([attempt, , error]) => [attempt, error]),
      [2, 3, 4, 5, 6].map((n) => [n, String(n).repeat(200)]),
    );
  });

  await test.step("a listed job has its group", async () => {
    const tenants = server.use(
      "tenants",
      jobs<number>({ ...stored, fair: true }),
    );
    await wait(tenants.add(1, { group: "acme" }));
    const { items } = await read("ui.jobs", "name=tenants&state=ready");
    assertEquals(items.map(({ group }) => group), ["acme"]);
  });

  await test.step("a new job does not shift the next page", async () => {
    const idle = server.use("idle", jobs<number>(stored));
    await wait(
      idle.addMany(Array.from({ length: 27 }, (_, data) => ({ data }))),
    );
    const { next } = await read("ui.jobs", "name=idle&state=ready");
    await wait(idle.add(27));
    const { items } = await read(
      "ui.jobs",
      `name=idle&state=ready&after=${next}`,
    );
    assertEquals(items.map(({ data }) => data), ["1", "0"]);
  });

  await test.step("a node says if only devts uses its events", async () => {
    const flags = async (): Promise<unknown[]> => {
      await pass(world.clock, 2_000);
      const { nodes }: ClusterView = JSON.parse((await request("cluster"))[1]);
      return nodes.map(({ view }) => view?.hasOnlyBuiltIn);
    };
    assertEquals(await flags(), [true, true]);
    server.on("greeting", () => {});
    await wait(node.emit("greeting", "hello"));
    assertEquals(await flags(), [undefined, undefined]);
  });

  await test.step("a page of another origin cannot send the header that the routes for retries need", async () => {
    const headers = {
      ...HEADERS,
      "x-devts": "",
      origin: "http://other.example",
    };
    for (const path of ["retry/mails/o1", "retry-run", "retry-messages"]) {
      for (
        const [method, status] of [["POST", 403], ["OPTIONS", 405]] as const
      ) {
        assertEquals(
          (await request(path, { credential }, { method, headers }))[0],
          status,
        );
      }
    }
  });

  await test.step("malformed actions are refused", async () => {
    assertEquals(await act("toString"), 400);
    assertEquals(await act("jobs retry-all", "mails", "o1", "o2"), 400);
    assertEquals(await act("topics discard", "sales", "audit"), 400);
    assertEquals(await act("topics discard", "sales", "audit", "-1"), 400);
    assertEquals(await act("topics retry", "sales", "adit"), 404);
    assertEquals(
      await act("workflows send", "checkout", "w4", "go", "{a}"),
      400,
    );
    assertEquals(
      await act(
        "workflows send",
        "checkout",
        "w4",
        "go",
        `"${"x".repeat(70_000)}"`,
      ),
      400,
    );
  });
});
