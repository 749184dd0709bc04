/** The compiler checks this file: a function `labels` that has types of its own must not change those of a workflow. */
import type { Node } from "@devts/node";
import { workflow } from "../../workflows/mod.ts";
import { define, mount } from "../mod.ts";

interface Order {
  readonly tenant: string;
  readonly total: number;
}

const labels = ({ tenant }: { tenant: string }) => ({ tenant });

export async function sharedLabels(node: Node): Promise<void> {
  const { orders } = mount(node, {
    orders: define.workflow("orders", (_, order: Order) => order.total, {
      labels,
    }),
  });
  const used = node.use(
    "used",
    workflow((_, order: Order) => order.total, { labels }),
  );
  for (const runs of [orders, used]) {
    await runs.start({ tenant: "acme", total: 1 });
    await runs.find({ tenant: "acme" });
  }
  // @ts-expect-error The input still needs its total.
  await orders.start({ tenant: "acme" });
  // @ts-expect-error The input has no tenant.
  define.workflow("counts", (_, count: number) => count, { labels });
}
