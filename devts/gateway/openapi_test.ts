/** Real requests and answers against the description. */
import { assert, assertEquals } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { Ajv2020 } from "ajv/dist/2020.js";
import { z } from "zod";
import { jobs } from "../jobs/mod.ts";
import { topic } from "../topics/mod.ts";
import { workflow } from "../workflows/mod.ts";
import { startApp } from "./_app.ts";
import { gateway } from "./mod.ts";

Deno.test("openapi.json allows exactly the bodies that the gateway takes, and describes each answer", async () => {
  await using app = await startApp();
  const mails = app.node.use("mails", jobs<string>());
  mails.work(() => {});
  const Address = z.object({ city: z.string() }).meta({ id: "Address/1" });
  const Tree = z.object({
    to: Address,
    get children() {
      return z.array(Tree);
    },
  });
  const api = gateway({
    authorize: () => "ada",
    onError() {},
    objects: {
      rooms: {
        objects: app.rooms,
        watch: (_user, key) => key !== "vault",
        methods: {
          order: { args: [Tree, Address.optional()], run() {} },
          maybe: { args: [z.number().optional()], run: () => new Date() },
          book: {
            args: [z.object({ seats: z.number(), at: z.coerce.date() })],
            run() {},
          },
          fail: (room) => room.fail(false),
        },
      },
    },
    jobs: { mails: { jobs: mails, data: z.string(), add: () => true } },
    topics: {
      orders: {
        topic: app.node.use("orders", topic<string>()),
        data: z.string(),
        publish: () => true,
        read: () => true,
      },
    },
    workflows: {
      moves: {
        workflow: app.node.use(
          "moves",
          workflow((step, _: string) => step.waitFor("to")),
        ),
        data: z.string(),
        start: () => true,
        messages: { to: { data: Address, send: () => true } },
      },
    },
    events: { moved: { node: app.node, data: Address, emit: () => true } },
  });
  const description = await (await api(new Request("http://a/openapi.json")))
    .json();
  const ajv = new Ajv2020({ strict: false }).addSchema(description, "api");
  const isValid = (value: unknown, ...path: string[]): boolean => {
    const pointer = path.map((part) =>
      encodeURIComponent(part.replaceAll("/", "~1"))
    ).join("/");
    return ajv.validate({
      $ref: `api#/paths/${pointer}/content/application~1json/schema`,
    }, value);
  };
  const unused = new Set(Object.keys(description.paths));
  const check = async (
    route: string,
    status: number,
    body?: unknown,
    value = "a",
  ): Promise<unknown> => {
    unused.delete(route);
    const method = body === undefined ? "get" : "post";
    const init = body === undefined
      ? {}
      : { method, body: JSON.stringify(body) };
    const response = await api(
      new Request(`http://a${route.replace(/\{\w+\}/, value)}`, init),
    );
    const what = `${route} ${init.body}`;
    assertEquals(response.status, status, what);
    if (init.body) {
      assertEquals(
        isValid(body, route, method, "requestBody"),
        status !== 400,
        what,
      );
    }
    const { responses } = description.paths[route][method];
    const name = response.ok ? `${status}` : "default";
    assertEquals(Object.keys(responses[name].content), [
      response.headers.get("content-type"),
    ], what);
    if (!response.headers.get("content-type")?.endsWith("json")) {
      return await response.body?.cancel();
    }
    const answer: unknown = await response.json();
    assert(
      isValid(answer, route, method, "responses", name),
      `${what}: ${ajv.errorsText()}`,
    );
    return answer;
  };
  const room = "/objects/rooms/{key}";
  const leaf = { to: { city: "Rome" }, children: [] };
  await check(`${room}/order`, 200, [{ ...leaf, children: [leaf] }, leaf.to]);
  for (
    const wrong of [
      [],
      ["text"],
      [{ ...leaf, children: [{ ...leaf, to: 1 }] }],
      [leaf, 1],
      [leaf, leaf.to, 1],
    ]
  ) {
    await check(`${room}/order`, 400, wrong);
  }
  await check(`${room}/maybe`, 200, []);
  await check(`${room}/book`, 200, [{ seats: 2, at: "2027-01-01" }]);
  await check(`${room}/book`, 400, [{ seats: "2", at: "2027-01-01" }]);
  await check(`${room}/book`, 400, ["no object"]);
  await check(`${room}/fail`, 500, []);
  await check(`${room}/fail`, 400, Array(65).fill(0));
  await check(`${room}/events`, 200);
  await check(`${room}/events`, 403, undefined, "vault");
  await check("/watch", 200, [["rooms", "a"]]);
  await check("/watch", 400, [["rooms"]]);
  for (
    const wrong of [
      {},
      { data: 1 },
      { data: "", attempts: 2 },
      { data: "", id: "" },
      { data: "", delay: -1 },
    ]
  ) {
    await check("/jobs/mails", 400, wrong);
  }
  for (
    const [job, wait] of [
      [{ data: "" }, 30],
      [{ data: "", delay: 1e6 }, 0],
    ] as const
  ) {
    const { id } = propertiesOf(await check("/jobs/mails", 200, job));
    await check("/jobs/mails/{id}", 200, undefined, `${id}?wait=${wait}`);
  }
  await check("/jobs/mails/{id}", 404);
  await check("/topics/orders", 200, { data: "", key: "a", id: "a" });
  await check("/topics/orders", 400, { data: "", delay: 1 });
  await check("/topics/orders/events", 200);
  await check("/workflows/moves", 400, { data: "", key: "a" });
  const run = propertiesOf(await check("/workflows/moves", 200, { data: "" }));
  await check("/workflows/moves/{id}/to", 400, { data: 1 }, `${run.id}`);
  await check("/workflows/moves/{id}/to", 200, { data: leaf.to }, `${run.id}`);
  await check("/workflows/moves/{id}", 200, undefined, `${run.id}?wait=30`);
  await check("/events/moved", 202, leaf.to);
  await check("/events/moved", 400, {});
  assertEquals([...unused], []);
});
