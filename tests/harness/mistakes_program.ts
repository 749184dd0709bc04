// deno-lint-ignore-file no-console -- the test reads the output
/**
 * Makes mistakes of beginners, and prints the errors and warnings about them, one on each line. The
 * comment after a mistake is a part of what they say. It runs until it is ended.
 *
 * With `void`, functions do not return with a call: Bun would forget their lines.
 */
import { createNode, exitOnSignal, type Node } from "@devts/devts";
import { coordination, memoryRegisters } from "@devts/devts/coordination";
import { readSecretFile } from "@devts/devts/identity";
import { inspect } from "@devts/devts/inspect";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { rateLimit } from "@devts/devts/rate-limit";
import { sessions } from "@devts/devts/sessions";
import { counter, log, map } from "@devts/devts/state";
import { memoryStorage } from "@devts/devts/storage";

const print = (text: string): void => console.log(JSON.stringify(text));
const logger = { debug() {}, info() {}, warn: print, error: print };

/** Prints the message of an error, and the first line of its stack. */
async function fails(mistake: () => unknown): Promise<void> {
  try {
    await mistake();
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    const { stack = "" } = error;
    const place = stack.split("\n").find((line) => /:\d+:\d+\)?$/.test(line));
    print(`${error.message} ${place}`);
  }
}

class Room extends KeyedObject {
  shout = (line: string): string => line.toUpperCase();

  say(line: string): void {
    this.store.set("lines", []);
    this.store.get<string[]>("lines")?.push(line); // says: frozen: change a copy of it, and set that
  }
}

class Desk extends KeyedObject {
  sell(): string {
    this.exclusive(async () => JSON.parse(await Promise.resolve("{"))); // says: the call was not awaited
    return "sold";
  }
  save(): void {
    this.exclusive(untyped(Promise.resolve())); // says: pass a function, such as
  }
  note(text?: string): void {
    this.store.set("note", text); // says: use delete, or null
  }
  add(text?: string): void {
    this.store.append("line/", text); // says: use delete, or null
  }
  ring(): void {
    this.setAlarm(5_000); // says: 5000 is in 1970; write a time in ms, such as `Date.now() + 5000`
  }
  read(text: string): void {
    JSON.parse(text); // says: read() of Desk "a" failed: SyntaxError
  }
  refuse(): void {
    throw { code: 7 };
  }
  override onWatch(): void {
    JSON.parse("{"); // says: onWatch of Desk "a" failed: SyntaxError
  }
}

class Sale extends KeyedObject {
  sell(): void {}
}

class Cart {
  readonly articles = ["tea"];
}

/** Returns options for one process. */
const memory = () => ({
  registers: memoryRegisters(),
  storage: memoryStorage(),
});

const create = (id: string, cluster = "shop"): Node =>
  createNode({ cluster, id, logger });
const one = create("one");
const two = create("two");
const other = create("other", "bar");
const address = await one.listen("tcp://127.0.0.1:0");
one.on("order", () => {});
one.on("pay", (data) => (data as { card: string[] }).card[0]?.length); // says: a handler of "pay" failed
two.emit("early"); // says: first await node.join(…)
await two.join(address);
await two.ready({ handles: ["order", "pay"] });

// Options that the compiler does not check, as in JavaScript
const untyped = (options: object): never => options as never;
await fails(() => void createNode(untyped({ clustr: "shop" }))); // says: write `cluster`
await fails(() => void createNode("shop" as never)); // says: pass an object with cluster
await fails(() => void createNode({ cluster: "a", secret: "b" })); // says: make one with
await fails(() => void rateLimit(untyped({ max: 5 }))); // says: `limit` is missing; there is no option `max`
const copie = untyped({ ...memory(), copie: 1 });
await fails(() => void one.use("typo 1", objects(Room, copie))); // says: write `copies`
const attempt = untyped({ ...memory(), attempt: 1 });
await fails(() => void one.use("typo 2", jobs(attempt))); // says: write `attempts`
const time = untyped({ ...memory(), time: 1 });
await fails(() => void one.use("typo 3", sessions(time))); // says: no option `time`, only voters
one.use("short", rateLimit({ ...memory(), limit: 1, window: 60 })); // says: a minute is 60_000
one.use("short 2", jobs({ ...memory(), lease: 30 })); // says: half a minute is 30_000
const voter = untyped({ ...memory(), voter: ["one"] });
await fails(() => void one.use("voter 1", objects(Room, voter))); // says: write `voters`
await fails(() => void objects(Cart as never, memory())); // says: write `class Cart extends KeyedObject`
await fails(() => void objects(untyped(memory()), untyped({}))); // says: pass their class first
await fails(() => void one.use("voter 2", coordination(voter))); // says: write `voters`
await fails(() => void coordination({ registers: memoryRegisters as never })); // says: write memoryRegisters()
await fails(() => void objects(Room, { storage: Map as never, voters: [] })); // says: call it
const unset = untyped({ voters: undefined, limit: 1, window: 1_000 });
await fails(() => void jobs(unset)); // says: Cannot use jobs: `voters` is undefined: is an environment variable missing?
await fails(() => void sessions(unset)); // says: Cannot use sessions: `voters` is undefined
await fails(() => void rateLimit(unset)); // says: Cannot use a rate limit: `voters` is undefined
await fails(() => void coordination(unset)); // says: Cannot coordinate: `voters` is undefined
await fails(() => void objects(Room, unset)); // says: Cannot use objects: `voters` is undefined
await fails(() => void jobs(untyped({ ...memory(), lease: "30s" }))); // says: a number of ms from 1, not "30s"
await fails(() => void rateLimit(untyped({ ...memory(), limt: 5 }))); // says: write `limit`
await fails(() => void rateLimit(untyped({ limit: 5, window: "60s" }))); // says: such as 60_000 for a minute, not "60s"

// Nodes and events
await fails(async () => await two.listen(address)); // says: end it, or choose another port
await fails(async () => await two.join(address.slice(6))); // says: write it as a URL
await fails(async () => await other.join(address)); // says: give both the same `cluster`
await fails(async () => await readSecretFile("missing")); // says: there is no such file
two.emit("ordr"); // says: is it a misspelling of "order"?
await fails(async () => await two.request("none", "order")); // says: use an id of node.members, such as "one"
await fails(async () => await two.request("one", "pay", {})); // says: Request "pay" to node "one" failed
await fails(async () => await two.request("order", "tea")); // says: write call("order", …)
await fails(() => void two.emit("order", [undefined])); // says: use null
await fails(() => void two.emit("order", new Response("tea"))); // says: send `await response.text()`
await fails(() => void two.emit("order", new Cart())); // says: send a plain object
await fails(() => void two.emit("order", () => 1)); // says: leave it out
await fails(() => void two.emit("order", new Uint8Array(5e6))); // says: use a stream for more
two.request("one", "price"); // says: the call was not awaited
JSON.stringify({ price: two.request("one", "order") }); // says: its promise is in JSON, which gives {}
one.on("page", () => new Response("tea")); // says: its handler returned a Response; return `await response.text()`
await fails(async () => await two.request("one", "page")); // says: its handler returned a Response
two.send("none", "order"); // says: the call was not awaited

one.on("sell", () => {}, untyped({ grup: "sellers" })); // says: write `group`
one.on("sells", () => {}, "sellers" as never); // says: "sellers" has no effect: pass an object with
one.onSystem("joined" as never, () => {}); // says: no system event "joined", only ready, join
await fails(() => void one.on("sell", untyped(["x"]))); // says: the handler is no function
await fails(() => void one.on(untyped(() => {}), untyped([]))); // says: pass the name first
const typo = untyped({ tiemout: 5_000 });
await fails(async () => await one.listen(untyped([address, address]))); // says: pass each of them separately
createNode({ cluster: "a", logger, limits: untyped({ maxMesage: 2e5 }) }); // says: write `maxMessage`
createNode({ cluster: "a", logger, secret: undefined } as never); // says: Is an environment variable missing?
exitOnSignal(one, typo); // says: write `timeout`
inspect(one, untyped({ credentials: "…" })); // says: write `credential`
one.emit("order", 1, untyped({ slef: true })); // says: write `self`
one.ready(typo); // says: write `timeout`
await two.request("one", "order", 1, typo); // says: write `timeout`
await two.deliver("order", 1, typo); // says: write `timeout`
await two.call("order", 1, typo); // says: write `timeout`
two.requestMany("order", 1, typo); // says: write `timeout`
two.events("order", untyped({ limt: 1 })); // says: write `limit`
await two.openStream("one", "file", typo).catch(() => {}); // says: write `timeout`
await fails(() => void two.emit("order", new URL("a:b"))); // says: send String(url)
await fails(() => void two.emit("order", new RangeError("x"))); // says: send { message: error.message }

// State and coordination
await fails(() => void one.use("typo 4", map(untyped({ storrage: 1 })))); // says: write `storage`
const stock = one.use("taken", map());
await fails(() => void one.use("taken", map())); // says: give this one another name
await fails(() => void one.use("typo 5", log(untyped({ maxEntris: 5 })))); // says: write `maxEntries`
const orders = one.use("orders", log());
const visits = one.use("typo 6", counter());
await fails(() => void stock.set("tea", 3, untyped({ tll: 5_000 }))); // says: write `ttl`
await fails(() => void stock.delete("tea", untyped({ ifVersoin: "1" }))); // says: write `ifVersion`
const durabilty = untyped({ durabilty: "memory" });
await fails(() => void orders.append("tea", durabilty)); // says: write `durability`
await fails(() => void visits.add(1, durabilty)); // says: write `durability`
await fails(() => void stock.set("tea", undefined)); // says: use delete, or null
await fails(() => void stock.set("tea", 3, { durability: "all" })); // says: pass `replicas`
await fails(() => void visits.add(0.5)); // says: an integer of 0 or more
await fails(() => void orders.append(() => 1)); // says: leave it out
stock.watch(({ value }) => (value as { card: string[] }).card[0]); // says: a watcher failed
stock.set("milk", 4);
other.onSystem("close", () => void JSON.parse("{")); // says: a callback of the system event "close" failed
one.use("stock", map()); // says: it is counter() there
two.use("stock", counter()); // says: give them different names
const durably = { durability: "quorum", timeout: 100 } as const;
const prices = one.use("prices", map<number>({ replicas: 3 }));
const audit = one.use("audit", log<string>({ replicas: 3 }));
prices.set("tea", 3, durably); // says: the call was not awaited
audit.append("opened", durably); // says: the call was not awaited
await fails(() => void coordination({ voters: ["one", "two"] })); // says: name 1, 3, 5 or 7
const registers = memoryRegisters();
const agreed = one.use("agreed", coordination({ registers }));
agreed.set("tea", 3, { since: 7 }); // says: the call was not awaited
await fails(async () => await agreed.lock("report", untyped({ singal: 1 }))); // says: write `signal`
await fails(async () => await agreed.set("tea", 3, { since: 7 })); // says: it has changed since

// Objects, and what is made of them
const around = memory();
const calls = { registers: around.registers, timeout: 3_000 };
const rooms = one.use("rooms", objects(Room, around));
const bare = create("bare");
await bare.start({ listen: "tcp://127.0.0.1:0" });
await fails(() => void bare.use("bare", objects(Room))); // says: this node has no storage
await fails(() => void rooms.get("")); // says: it must be a string
await fails(() => void rooms.get("x".repeat(2_000))); // says: x…" (2000 characters)
await fails(async () => await rooms.get("lobby").shout("hello")); // says: is no method
await fails(async () => await rooms.get("lobby").say("hello")); // says: from this.store
rooms.get("lobby").say("hello"); // says: the call was not awaited
await fails(() => void rooms.watch("lobby", untyped(print))); // says: the functions `start` and `event`
const four = create("four"); // a node logs up to ten faults of its program a second
const desks = four.use("desks", objects(Desk, memory()));
const desk = desks.get("a");
desks.watch("a", { start() {}, event() {} });
await desk.sell();
for (const call of [desk.save, desk.note, desk.add, desk.ring]) {
  await call.call(desk).catch(() => {});
}
await desk.read("{").catch(() => {});
await fails(async () => await desk.refuse()); // says: refuse() threw an object: throw an Error
two.use("rooms", objects(Sale, calls)).get("lobby").sell(); // says: give the two classes different names
const apart = two.use("agreed", coordination({ registers: memoryRegisters() }));
const mails = one.use("mails", jobs<unknown>(around));
// Only the first calls of a queue get a line, and those of its background checks count too.
mails.add(() => 1); // says: the call was not awaited
await fails(() => void jobs({ ...around, concurrency: 0 })); // says: must be a number from 1
await fails(() => void mails.work(untyped([]))); // says: pass a function that processes one
await fails(async () => await mails.add(1, untyped({ dely: 5_000 }))); // says: write `delay`
await fails(async () => await mails.result("none")); // says: There is no job
await fails(async () => await mails.add(() => 1)); // says: leave it out
await mails.schedule("night", "0 2 * * *");
const timezone = untyped({ timezone: "UTC" });
await fails(async () => await mails.schedule("night", "0 2 * * *", timezone)); // says: write `timeZone`
const all = one.use("sessions", sessions(around));
await all.create("ada", {}, 3_600); // says: an hour is 3_600_000
await fails(async () => await all.create("ada", {}, NaN)); // says: pass a number
await fails(() => void rateLimit({ ...around, limit: 0, window: 1_000 })); // says: a whole number from 1
const logins = one.use(
  "logins",
  rateLimit({ ...around, limit: 1, window: 1e4 }),
);

// Habits from Express, Socket.IO, Redis and BullMQ
await fails(async () => await one.listen(3_000 as never)); // says: write it as a URL
await fails(async () => await two.join("http://127.0.0.1:7001")); // says: the transport of this node knows "tcp://"
two.emit("order", 1, untyped(() => {})); // says: a callback has no effect
const three = create("three"); // a node logs up to ten failed handlers a second
await three.join(address);
await two.ready({ handles: ["agreed/memory"] });
await fails(async () => await apart.get("tea")); // says: each has its own memoryRegisters()
three.on("json", JSON.parse as never); // says: a handler of "json" failed
await one.request("three", "json", {}).catch(() => {});
three.on("page 2", (_, response) => Reflect.get(response, "send")(3)); // says: a handler of "page 2" failed
await one.request("three", "page 2").catch(() => {});
await fails(() => void two.onSystem("join", undefined as never)); // says: the handler is missing
await fails(() => void exitOnSignal(undefined as never)); // says: pass the node first
await fails(() => void one.use(untyped(map()), untyped([]))); // says: pass the name first
one.use("typo 7", map as never); // says: write map()
await fails(() => void one.use("typo 8", Room as never)); // says: pass objects(Room, …)
await fails(() => void one.use("typo 9", untyped(new Map()))); // says: pass a behaviour, such as map()
await fails(() => void new Room()); // says: get it from objects(Room, …)
await fails(() => void stock.watch("tea" as never)); // says: pass a function first
await fails(() => void stock.set(untyped({ tea: 3 }), 3)); // says: a key is a string
await fails(() => void stock.set("tea", 3, untyped({ EX: 60 }))); // says: there is no option `EX`
stock.set("tea", 3, { ttl: 60 }); // says: a minute is 60_000
await fails(async () => await mails.add("welcome", untyped({ to: "ada" }))); // says: takes no name
await fails(async () => await mails.add(2, untyped({ lifo: true }))); // says: there is no option `lifo`
await fails(() => void mails.list("completed" as never)); // says: one of waiting, running, done, failed
await fails(() => void mails.work("welcome" as never, untyped(() => {}))); // says: pass a function that processes one
const reports = one.use("reports", jobs(memory()));
await fails(async () => await reports.schedule("night", "every day")); // says: five fields
await fails(async () => await agreed.lock("night", untyped(() => {}))); // says: as the options: pass an object with
logins.take("bob"); // says: a promise, which is always true
all.get("none"); // says: a promise, which is always true
`${two.request("one", "sells")}`; // says: its promise is in a text

await other.close();
await fails(async () => await other.emit("order")); // says: the node is closed
// The warnings follow, until the test ends this process.
