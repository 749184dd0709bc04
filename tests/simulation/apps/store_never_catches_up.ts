// A store on plain events emits each change once. The twin also sends all its keys now and then.
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  return await simulate({
    async setup(node, { disk }) {
      const table = await disk.open({ cluster: "store", name: "keys" });
      const keys = new Set<string>();
      for await (const rows of table.read()) {
        for (const { key } of rows) keys.add(key);
      }
      async function put(key: string): Promise<void> {
        if (keys.has(key)) return;
        await table.commit([{ key, value: new Uint8Array(1) }]);
        keys.add(key);
      }
      node.on("added", (all) => Promise.all((all as string[]).map(put)));
      if (isCorrect) {
        setInterval(() => node.emit("added", [...keys]).catch(() => {}), 5_000);
      }
      return {
        keys,
        add: (key: string) => put(key).then(() => node.emit("added", [key])),
      };
    },
    run: (sim) =>
      clients(
        sim,
        6,
        (id) =>
          sim.request(`add ${id}`, (store) => store.add(id)).then(() => id),
      ),
    check({ keys }, { result }) {
      for (const id of result) expect(keys.has(id), `a replica lacks ${id}`);
    },
  });
};
