// A store on plain events answers when all replicas have a key in memory. The twin awaits their disks.
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  return await simulate({
    async setup(node, { disk, ids }) {
      const table = await disk.open({ cluster: "store", name: "keys" });
      const keys = new Set<string>();
      for await (const rows of table.read()) {
        for (const { key } of rows) keys.add(key);
      }
      async function put(key: string): Promise<void> {
        keys.add(key);
        const written = table.commit([{ key, value: new Uint8Array(1) }]);
        if (isCorrect) await written;
      }
      node.on("put", (key) => put(String(key)));
      const add = (key: string) =>
        Promise.all(
          ids.map((id) =>
            id === node.id ? put(key) : node.request(id, "put", key)
          ),
        );
      return { keys, add };
    },
    run: (sim) =>
      clients(
        sim,
        6,
        (id) =>
          sim.request(`add ${id}`, (store) => store.add(id)).then(() => id),
      ),
    check({ keys }, { result }) {
      for (const id of result) expect(keys.has(id), `a replica has lost ${id}`);
    },
  });
};
