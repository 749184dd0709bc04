import { assertEquals } from "@std/assert";
import type {
  AdminClient,
  Feature,
  Task,
  TaskResult,
} from "@devts/node/objects/internal";
import { exportPartition } from "./export.ts";

for (
  const [what, other] of Object.entries({
    "the next owner": { epoch: 2, serial: 1 },
    "the same owner": { epoch: 1, serial: 2 },
  })
) {
  Deno.test(`a key is read again if ${what} has begun it again, and that first piece was lost`, async () => {
    const exports = [{ epoch: 1, serial: 1 }, other];
    const run = (
      _: Feature,
      __: number,
      { count = 0 }: Task,
    ): Promise<TaskResult> => {
      const piece = {
        ...{ key: "large", alarm: 0, backlog: 0, isPartial: false },
        ...{ rows: new Map(), changes: new Map() },
        ...{ number: count, isLast: count === 1 },
      };
      const from = exports.shift() ?? { ...other, serial: 3 };
      return Promise.resolve({ ...from, piece, entries: [], after: null });
    };
    // The function uses nothing else of them.
    const [client, feature] = [{ run } as AdminClient, { name: "" } as Feature];
    const results = await Array.fromAsync(
      exportPartition(client, feature, 0, undefined),
    );
    assertEquals(
      results.map(({ serial, piece }) => [serial, piece?.number]),
      [[1, 0], [3, 0], [3, 1]],
    );
  });
}
