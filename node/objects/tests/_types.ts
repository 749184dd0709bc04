/** The types of `objects()`. Only the compiler checks them. */
import { KeyedObject, type Objects } from "../mod.ts";

interface Line {
  readonly from: string;
  readonly text: string;
}

type Json = string | null | readonly Json[] | { readonly [key: string]: Json };

class Cart {
  add(item: string): string {
    return item;
  }
}

export class Room extends KeyedObject<Line> {
  topic = "";
  say(line: Line): number {
    this.emit(line);
    return 1;
  }
  async find(text: string, limit?: number): Promise<Line[]> {
    return await Promise.resolve(
      this.store.list<Line>(text, { last: limit ?? 1 }),
    );
  }
  once(): void {}
  listen(done: (line: Line) => void): void {
    done({ from: "", text: "" });
  }
  keep(at: Date, names: Map<string, Set<number>>, json: Json): void {
    void [at, names, json];
  }
  // deno-lint-ignore no-explicit-any
  any(values: any[]): void {
    void values;
  }
  buy(carts: { readonly all: readonly Cart[] }): void {
    void carts;
  }
  response(): Response {
    return new Response();
  }
  override onWatch(): Line[] {
    return [];
  }
}

export class Cell<V> extends KeyedObject<V> {
  put(value: V, line: Line | null, json: Json): void {
    this.store.set("line", line);
    this.store.append("json/", { json, at: new Date(), seen: new Set([1]) });
    this.store.set<unknown>("value", value);
    this.emit(value);
    // @ts-expect-error -- a promise that is not awaited
    this.store.set("line", Promise.resolve(line));
    // @ts-expect-error -- a class that has methods
    this.store.append("cart/", { cart: new Cart() });
  }
}

export async function check(rooms: Objects<Room>): Promise<void> {
  const room = rooms.get("lobby");
  const count: number = await room.say({ from: "ada", text: "hello" });
  const lines: Line[] = await room.find("hello");
  await room.find("hello", 2);
  await room.once();
  // @ts-expect-error -- a wrong argument
  await room.say("hello");
  // @ts-expect-error -- a missing argument
  await room.find();
  // @ts-expect-error -- a wrong result
  const text: string = await room.say({ from: "ada", text: "hello" });
  // @ts-expect-error -- an argument that cannot be sent
  await room.listen(() => {});
  // @ts-expect-error -- an argument with a class that has methods
  await room.buy({ all: [new Cart()] });
  await room.keep(new Date(), new Map(), { a: ["b", null] });
  await room.any([1]);
  // @ts-expect-error -- a result that cannot be sent
  await (await room.response()).text();
  // @ts-expect-error -- an unknown method
  await room.shout("hello");
  // @ts-expect-error -- a method for the cluster
  await room.onWatch();
  // @ts-expect-error -- a method of the base
  room.emit({ from: "ada", text: "hello" });
  // @ts-expect-error -- a field
  room.topic;
  rooms.watch("lobby", {
    start: (state: Line[]) => void state,
    event: ({ from }) => void from.length,
  });
  // @ts-expect-error -- a wrong state
  rooms.watch("lobby", { start: (state: string) => void state, event() {} });
  // @ts-expect-error -- a wrong event
  rooms.watch("lobby", { start() {}, event: (event: string) => void event });
  void [count, lines, text];
}
