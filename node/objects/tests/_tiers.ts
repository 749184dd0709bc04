/** Nodes on one database in virtual time, for tests of tiers. */
import { MemoryDatabase } from "../../database/_memory.ts";
import { databaseStorage } from "../../database/connection.ts";
import { passFor } from "../../tests/_support.ts";
import type { World } from "../../tests/_world.ts";
import { KeyedObject, type ObjectClass, objects } from "../mod.ts";

export class Count extends KeyedObject {
  add(): number {
    const sum = (this.store.get<number>("sum") ?? 0) + 1;
    this.store.set("sum", sum);
    return sum;
  }
}

/** Returns a function that starts a node. Those whose ids start with "web" have `callOnly`. */
export function starterOf(world: World) {
  const database = new MemoryDatabase(world.clock, 1);
  return async <T extends Count>(id: string, Class: ObjectClass<T>) => {
    const storage = databaseStorage(
      "test",
      (context) => database.connect(context),
      id.startsWith("web"),
    );
    const { node, log } = world.add(id, { storage });
    const counts = node.use("counts", objects(Class));
    await passFor(world.clock, node.start({ listen: `memory://${id}` }));
    return { node, log, counts };
  };
}
