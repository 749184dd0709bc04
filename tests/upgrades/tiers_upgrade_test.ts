/** A web tier of this version calls a method that its workers of the previous release lack. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, ObjectError, objects } from "@devts/devts/objects";
import { sessions } from "@devts/devts/sessions";
import { postgres } from "@devts/devts/storage/postgres";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually, Log } from "../../node/tests/_support.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const root = await sharedCheckoutOf(PREVIOUS);
/** Enough keys for each worker to own some. */
const KEYS = Array.from({ length: 40 }, (_, n) => `key${n}`);

class Room extends KeyedObject {
  added(): string {
    return this.key;
  }
}

/** Starts a worker of the previous release. Disposing drains it. */
async function worker(...args: string[]): Promise<AsyncDisposable> {
  assert(root);
  const child = new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "-A", "--no-check", "--config"],
      new URL("deno.json", root).pathname,
      new URL("../harness/tiers_program.ts", import.meta.url).pathname,
      ...args,
    ],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  for await (const _ of child.stdout) break;
  return {
    async [Symbol.asyncDispose]() {
      await child.stdin.close();
      await child.status;
    },
  };
}

Deno.test({
  name:
    `beside workers of ${PREVIOUS}, a missing method fails at once, and waits once one of them has it`,
  ignore: root === null || !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start();
    const { url } = database;
    await using old = new AsyncDisposableStack();
    old.use(await worker(url));
    old.use(await worker(url));
    const log = new Log();
    const storage = postgres(url, { callOnly: true });
    await using node = createNode({ cluster: "shop", storage, logger: log });
    const rooms = node.use("rooms", objects(Room));
    const logins = node.use("logins", sessions());
    await node.start({ listen: "tcp://127.0.0.1:0" });

    await logins.create("ada", { name: "Ada" }, 60_000);
    assertEquals(await logins.get("ada"), { name: "Ada" });
    const { reason } = await assertRejects(
      () => rooms.get("lobby").added(),
      ObjectError,
      "has no such method",
    );
    assertEquals(reason, "method");

    await using _updated = await worker(url, "new");
    const hasMethod = (key: string): Promise<boolean> =>
      rooms.get(key, { timeout: 1_000 }).added().then(() => true, () => false);
    await eventually(async () =>
      (await Promise.all(KEYS.map(hasMethod))).includes(true)
    );
    const calls = Promise.all(KEYS.map((key) => rooms.get(key).added()));
    await eventually(() =>
      log.of("warn").some((line) => line.includes("wait for a deploy"))
    );
    await old.disposeAsync();
    assertEquals(await calls, KEYS);
  },
});
