/** A client that moves between servers which lag, lose events and change owners, on a virtual clock. */
import { assert, assertEquals, fail } from "@std/assert";
import type {
  PositionHandler,
  WatchSource,
} from "@devts/node/objects/internal";
import { VirtualClock } from "@devts/routing/testing";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { cursorOf } from "./cursors.ts";
import { Follower, journalsOf } from "./follower.ts";
import { type Journals, MAX_IDLE_OF_USER, RETENTION } from "./journals.ts";

/** One key, whose events are 1, 2, 3 and so on, and whose state is the last of them. */
class World {
  readonly clock = new VirtualClock();
  readonly servers = ["a", "b", "c"].map((id) => new Server(id, this));
  count = 0;
  epoch = 1;
  /** Each owner numbers its events anew. */
  base = 0;

  failOver(): void {
    this.epoch++;
    this.base = this.count;
    for (const server of this.servers) server.restart();
  }

  async pass(time: number): Promise<void> {
    await this.clock.pass(time);
  }
}

class Server implements WatchSource {
  readonly signal = new AbortController().signal;
  readonly clock: VirtualClock;
  readonly journals: Journals;
  /** The last event of each watcher; `null` while it waits for the state. */
  readonly watchers = new Map<PositionHandler, number | null>();
  #answer = (_question: string): Promise<string> => Promise.resolve("");

  constructor(readonly id: string, readonly world: World) {
    this.clock = world.clock;
    const objects = {
      get: () => ({}),
      watch: () => new DisposableStack(),
      read: (): never => fail("these objects have no log"),
      [Symbol.for("devts.watchSource")]: this,
    };
    this.journals = journalsOf(objects, {
      buffer: 100_000,
      watchesPerUser: 100,
    });
  }

  watch(_key: string, handler: PositionHandler): Disposable {
    this.watchers.set(handler, null);
    return { [Symbol.dispose]: () => void this.watchers.delete(handler) };
  }

  ask(node: string, question: string): Promise<string> {
    const peer = this.world.servers.find(({ id }) => id === node);
    return peer ? peer.#answer(question) : Promise.resolve("");
  }

  answer(handler: (question: string) => Promise<string>): void {
    this.#answer = handler;
  }

  restart(): void {
    for (const handler of this.watchers.keys()) {
      this.watchers.set(handler, null);
    }
  }

  /** Delivers states, and the events up to one. */
  receive(last: number): void {
    const { count, epoch, base } = this.world;
    for (const [handler, at] of this.watchers) {
      this.watchers.set(handler, Math.max(at ?? count, last));
      if (at === null) handler.start(count, { epoch, n: count - base });
      else {
        for (let n = at + 1; n <= last; n++) {
          handler.event(n, { epoch, n: n - base });
        }
      }
    }
  }
}

/** Checks that each event follows the last one, or the state. */
class Client {
  value = -1;
  states = 0;
  hasBegun = false;
  #cursor: [ticket: string, count: number] = ["", 0];
  #follower: Follower | undefined;

  stop(): void {
    this.#follower?.stop();
  }

  moveTo({ journals }: Server): void {
    this.stop();
    this.hasBegun = false;
    const event = ({ typed }: { typed: string }): void => {
      assertEquals(Number(typed), ++this.value);
      this.#cursor[1]++;
    };
    this.#follower = new Follower(
      journals,
      "ada",
      "key",
      cursorOf(this.#cursor.join(".")),
      {
        begin: (state, ticket, missed) => {
          this.hasBegun = true;
          this.#cursor = [ticket, 0];
          if (state) {
            [this.value, this.states] = [
              Number(state.typed),
              this.states + 1,
            ];
          }
          missed.forEach(event);
        },
        event,
        failed: (error) => assert(false, String(error)),
      },
    );
  }
}

for (const hasFaults of [false, true]) {
  const what = hasFaults
    ? "its state and events stay in step through faults"
    : "it gets the state once";
  testSeeds(`wherever a client renews, ${what}`, 1, async (seed) => {
    const kinds = [
      "emit",
      "emit",
      "receive",
      "move",
      ...hasFaults ? ["restart", "failover", "sleep"] : [],
    ];
    const step = fc.tuple(fc.constantFrom(...kinds), fc.nat(2), fc.nat(2));
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 20, maxLength: 60 }),
        async (steps) => {
          const world = new World();
          const clients = [new Client(), new Client()];
          const settle = async (): Promise<void> => {
            for (let round = 0; round < 3; round++) {
              for (const server of world.servers) server.receive(world.count);
              await world.pass(1);
            }
          };
          for (const client of clients) client.moveTo(world.servers[0]!);
          await settle();
          for (const [kind, at, n] of steps) {
            const [server, client] = [world.servers[at]!, clients[n % 2]!];
            if (kind === "emit") world.count++;
            else if (kind === "receive") {
              server.receive(Math.max(world.base, world.count - n));
            } else if (kind === "restart") server.restart();
            else if (kind === "failover") world.failOver();
            else if (kind === "move") client.moveTo(server);
            else {
              client.stop();
              await world.pass(n * RETENTION);
              client.moveTo(server);
            }
            await world.pass(1);
          }
          await settle();
          if (hasFaults) await world.pass(5_000).then(settle);
          for (const { value, states, hasBegun } of clients) {
            assertEquals([value, hasBegun], [world.count, true]);
            if (!hasFaults) assertEquals(states, 1);
          }
          for (const client of clients) client.stop();
          await world.pass(2 * RETENTION);
          assertEquals(world.servers.map(({ watchers }) => watchers.size), [
            0,
            0,
            0,
          ]);
        },
      ),
      { seed, numRuns: 150 },
    );
  });
}

Deno.test("a user who runs through many keys loses their own journals, and not those of others", async () => {
  const world = new World();
  const { journals, watchers } = world.servers[0]!;
  const visit = (user: string, key: string): void =>
    new Follower(journals, user, key, null, {
      begin() {},
      event() {},
      failed() {},
    }).stop();
  visit("ada", "key");
  const kept = journals.open("key");
  for (let i = 0; i < 2 * MAX_IDLE_OF_USER; i++) visit("bob", `${i}`);
  assertEquals(watchers.size, MAX_IDLE_OF_USER + 1);
  assert(journals.open("key") === kept);
  await world.pass(2 * RETENTION);
  assertEquals(watchers.size, 0);
});

Deno.test("a state from a new owner is not continued with the events of the old one", async () => {
  const world = new World();
  const [server, first, second] = [
    world.servers[0]!,
    new Client(),
    new Client(),
  ];
  first.moveTo(server);
  server.receive(0);
  server.receive(world.count = 3);
  second.moveTo(server);
  await world.pass(1);
  world.failOver();
  // The state for the second client arrives before that for the journal.
  [...server.watchers.keys()].at(-1)?.start(3, { epoch: 2, n: 0 });
  server.receive(3);
  assertEquals([first.value, second.value], [3, 3]);
});
