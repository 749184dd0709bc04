import { assertEquals, assertRejects } from "@std/assert";
import { promisify } from "node:util";
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/node/storage";
import type { Json } from "./changes.ts";
import { fastifySessionStore } from "../adapters/express_session.ts";
import { hasConditionalSaves, SAVE_IF } from "./conditional.ts";
import { sessions } from "./mod.ts";

const HOUR = 3_600_000;
const NOW = Date.now();
const SHOP = { team: "shop", role: "viewer" };
const OWN = { team: "own", role: "admin" };
const BANK = { team: "bank" };
const hono = (fields: Json): Json => ({
  _delete: false,
  _data: Object.fromEntries(
    Object.entries(fields).map((
      [name, value],
    ) => [name, { value, flash: name === "notice" }]),
  ),
});

/** A session, the fields that two requests set in their copies of it, and the result. */
const CASES: Record<string, readonly [Json, Json, Json, Json]> = {
  "a team is not paired with the role in another": [SHOP, OWN, BANK, OWN],
  "a save that covers all changed fields wins": [SHOP, BANK, OWN, OWN],
  "the same holds for the fields of Hono": [
    hono(SHOP),
    hono(OWN),
    hono({ ...SHOP, ...BANK }),
    hono(OWN),
  ],
  "one that sets only a field of the other does not fail": [
    { page: "/" },
    { page: "/cart", cart: ["tea"] },
    { page: "/help" },
    { page: "/cart", cart: ["tea"] },
  ],
  "a logout still wins": [
    { ...SHOP, user: "ada", token: "t", isIn: true, passport: { user: 1 } },
    OWN,
    { ...BANK, user: undefined, token: null, isIn: false, passport: {} },
    { ...OWN, token: null, isIn: false, passport: {} },
  ],
  "so does a logout that empties values": [
    { ...SHOP, user: "ada", rights: ["pay"] },
    OWN,
    { ...BANK, user: "", rights: [] },
    { ...OWN, user: "", rights: [] },
  ],
  "the same change in both is no overlap": [
    { views: 1, flash: "hello" },
    { views: 2, flash: undefined, theme: "dark" },
    { views: 2, flash: undefined, locale: "de" },
    { views: 2, theme: "dark", locale: "de" },
  ],
  "flash messages and tokens against CSRF cost no login": [
    {},
    { flash: { info: ["Added"] }, csrfSecret: "a", cart: ["tea"] },
    { flash: { info: ["Welcome"] }, csrfSecret: "b", user: "ada" },
    {
      flash: { info: ["Welcome"] },
      csrfSecret: "b",
      cart: ["tea"],
      user: "ada",
    },
  ],
  "nor do the flash messages of Hono": [
    hono({}),
    hono({ notice: "Added", cart: ["tea"] }),
    hono({ notice: "Welcome", user: "ada" }),
    hono({ notice: "Welcome", cart: ["tea"], user: "ada" }),
  ],
  "a deletion costs no login": [
    { returnTo: "/" },
    { returnTo: "/cart", theme: "dark" },
    { returnTo: undefined, user: "ada" },
    { theme: "dark", user: "ada" },
  ],
  "renewed times and cookies are no overlap": [
    { seen: NOW, at: "2030-01-01T00:00:00Z", cookie: { maxAge: 1 } },
    {
      seen: NOW + 1,
      at: "2030-01-01T00:00:01Z",
      cookie: { maxAge: 2 },
      theme: "dark",
    },
    {
      seen: NOW + 2,
      at: "2030-01-01T00:00:02Z",
      cookie: { maxAge: 3 },
      locale: "de",
    },
    {
      seen: NOW + 2,
      at: "2030-01-01T00:00:02Z",
      cookie: { maxAge: 3 },
      theme: "dark",
      locale: "de",
    },
  ],
};

for (const [name, [before, first, second, result]] of Object.entries(CASES)) {
  Deno.test(`in overlapping saves of a session, ${name}`, async () => {
    await using node = createNode({
      cluster: "test",
      storage: memoryStorage(),
    });
    const all = node.use("all", sessions());
    if (!hasConditionalSaves(all)) throw new TypeError("no conditional saves");
    const always = { path: ["generation"], oneOf: [null] };
    for (
      const save of [
        (after: Json) => all.change("a", before, after, HOUR),
        (after: Json) => all[SAVE_IF]("a", always, before, after, HOUR),
      ]
    ) {
      await all.create("a", before, HOUR);
      for (const own of [first, second]) await save({ ...before, ...own });
      assertEquals(await all.get("a"), result);
    }
  });
}

Deno.test("a save that loses a field of its own rejects, still logs out, and can be repeated", async () => {
  await using node = createNode({ cluster: "test", storage: memoryStorage() });
  const all = node.use("all", sessions());
  if (!hasConditionalSaves(all)) throw new TypeError("no conditional saves");
  const always = { path: ["generation"], oneOf: [null] };
  const store = fastifySessionStore(all);
  const before = { ...SHOP, user: "ada" };
  const after = { ...SHOP, ...BANK, theme: "dark", user: null };
  await all.create("a", before, HOUR);
  const read = await promisify(store.get.bind(store))("a");
  for (
    const save of [
      () => all.change("a", before, after, HOUR),
      () => all[SAVE_IF]("a", always, before, after, HOUR),
      () =>
        promisify<string, object, void>(store.set.bind(store))(
          "a",
          Object.assign({}, read, after),
        ),
    ]
  ) {
    await all.create("a", { ...before, ...OWN }, HOUR);
    const error = await assertRejects(save, Error, 'save "theme" in a session');
    assertEquals(Reflect.get(error, "code"), "conflict");
    assertEquals(await all.get("a"), { ...OWN, user: null });
  }
  await all.change("a", { ...OWN, user: null }, after, HOUR);
  assertEquals(await all.get("a"), after);
});
