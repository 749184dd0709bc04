/**
 * The application whose data is in `testdata/labels_1`. While 0.7.0 wrote that, prices had at most one migration, and
 * these threw `Refused`: `reserve`, all charges, the step "carry", and job 7 of each backlog.
 */
import { createNode, type NodeOptions } from "@devts/devts";
import {
  define,
  DefinedObject,
  type DefinedStep,
  mount,
} from "@devts/devts/define";
import { propertiesOf } from "@devts/node/internal";
import { z } from "zod";
import { CENTURY } from "./_stored.ts";

type Step = DefinedStep<unknown, { go: void }>;

/** The row of an order, a ticket or a draft. */
export interface OrderData {
  readonly seller: string;
  readonly state: string;
  readonly n: number;
}

/** The jobs and steps that a server has run. */
interface Ran {
  readonly mails: number[];
  readonly imports: number[];
  /** The mails with `isRepeated`. */
  readonly repeats: number[];
  readonly reports: string[];
  readonly steps: string[];
}

const KEPT = { attempts: 1, keep: CENTURY, keepFailed: CENTURY };

class Refused extends Error {
  override name = "NotItsClass";
  readonly #left = 3;
  get left(): number {
    return this.#left;
  }
}

/** Returns whether an error has its declared class, its message, and the value of its getter. */
export function fieldsOf(error: unknown): unknown[] {
  const { message, left } = propertiesOf(error);
  return [error instanceof Refused, message, left];
}

class Order extends DefinedObject {
  save(order: OrderData): number {
    this.store.set("order", order);
    return this.token;
  }
  read(): OrderData | undefined {
    return this.store.get<OrderData>("order");
  }
}

function labelled(name: string) {
  return define.objects(name, Order, {
    labels(store) {
      const order = store.get<OrderData>("order");
      return order &&
        { seller: order.seller, state: order.state, $time: 1e12 + order.n };
    },
    indexes: [["seller", "state"]],
  });
}

const tickets = define.objects("tickets", Order, {
  labels(store) {
    const order = store.get<OrderData>("order");
    return order && { seller: order.seller, state: order.state.toUpperCase() };
  },
  labelVersions: { state: 1 },
  indexes: [["seller", "state"]],
});

const price = {
  schema: z.int(),
  migrations: [(euros: number) => euros * 100, (cents: number) => cents * 10],
};

class Product extends DefinedObject.withRows({ price, "sale/*": price }) {
  read(): unknown[] {
    return [this.store.get("price"), this.store.list("sale/")];
  }
  reserve(): void {
    this.store.set("price", 0);
    this.store.append("sale/", 0);
  }
}

const products = define.objects("products", Product);
const charges = define.jobs(
  "charges",
  (name: string) => `charged ${name}`,
  KEPT,
);

/** The features that the last server no longer had. It has deleted the data of `drafts`. */
export const RETIRED = {
  drafts: labelled("drafts"),
  invoices: define.jobs("invoices", (n: number) => n, KEPT),
};

function backlog(name: "mails" | "imports", ran: Ran) {
  return define.jobs(name, (n: number, { isRepeated }) => {
    ran[name].push(n);
    if (isRepeated && name === "mails") ran.repeats.push(n);
    return 2 * n;
  }, { ...KEPT, perNode: 50, fair: name === "imports" });
}

function workflows(ran: Ran) {
  const parcels = define.workflow(
    "parcels",
    async (step: Step, name: string) => {
      await step.do("pack", () => void ran.steps.push(`${name}/pack`));
      if (name !== "fragile") {
        await step.waitFor("go");
        return `shipped ${name}`;
      }
      return await step.do("carry", () => {
        ran.steps.push("fragile/carry");
        return "carried";
      });
    },
    KEPT,
  );
  const checkout = define.workflow(
    "checkout",
    async (
      step: Step,
      { plot }: { plot: string; customer: string },
    ): Promise<unknown> => {
      const child = { id: plot };
      if (plot === "waiting") {
        return await Promise.all([
          step.call("charge", charges, plot),
          step.call("ship", parcels, plot, child),
        ]);
      }
      if (plot === "failed") {
        return await step.call(
          "ship",
          parcels,
          "fragile",
          child,
        );
      }
      if (plot === "pending") {
        return (await Promise.allSettled([
          step.call("charge", charges, plot),
          step.waitFor("go"),
        ]))[0].status;
      }
      if (plot === "handled") {
        const errors = [
          await step.call("reserve", products.at("rare")).reserve().catch(
            fieldsOf,
          ),
          await step.call("charge", charges, plot).catch(fieldsOf),
          await step.call("ship", parcels, "fragile", child).catch(fieldsOf),
        ];
        await step.waitFor("go");
        return errors;
      }
      if (plot === "cancelled") {
        await step.call("ship", parcels, plot, child).catch(() =>
          step.shielded.waitFor("go")
        );
        // The cancel lasts, so only the second step executes.
        await step.do("ignore", () => void ran.steps.push("cancelled/ignore"))
          .catch(() => {});
        return await step.shielded.do(
          "refund",
          () => void ran.steps.push("cancelled/refund"),
        );
      }
      const drawn = [step.now(), step.random()];
      await step.do("note", () => drawn);
      await step.race({
        go: step.waitFor("go"),
        late: step.sleep("moment", 1),
      });
      await step.do("remind", () => {});
      await step.waitFor("go");
      return drawn;
    },
    {
      ...KEPT,
      labels: ({ customer }) => ({ customer }),
      indexes: [["customer", "state"]],
    },
  );
  return { parcels, checkout };
}

/** A running server with its features. */
export type Server = Awaited<ReturnType<typeof start>>;

/** Starts a server, which the stack closes. */
export async function start(
  storage: NonNullable<NodeOptions["storage"]>,
  stack: AsyncDisposableStack,
) {
  const node = stack.use(
    createNode({ cluster: "compat", logLevel: "none", storage }),
  );
  const ran: Ran = {
    mails: [],
    imports: [],
    repeats: [],
    reports: [],
    steps: [],
  };
  const app = mount(node, {
    errors: define.errors({ Refused }),
    orders: labelled("orders"),
    tickets,
    products,
    mails: backlog("mails", ran),
    imports: backlog("imports", ran),
    reports: define.jobs(
      "reports",
      (name: string) => void ran.reports.push(name),
      { ...KEPT, fair: true, concurrency: 1 },
    ),
    charges,
    ...workflows(ran),
  });
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return { ...app, node, ran };
}
