/** An application that performs a tree. */
import {
  define as base,
  type DefinedContext,
  DefinedObject,
  type DefinedStep,
} from "@devts/devts/define";
import { type Leaf, leavesOf, type Part, rootOf, type Tree } from "./trees.ts";

/** A PGlite, or a transaction of it. */
export interface Sql {
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
}

export interface Env {
  /** Rejects some calls while the service is down. */
  readonly ask: (id: string, isFlaky: boolean) => Promise<void>;
  readonly db: Sql | undefined;
}

/** For how long finished and failed work is kept, in ms. */
export interface Retention {
  readonly keep: number;
  readonly keepFailed: number;
}

type Flow = "roots" | "parts" | "sagas";
type Step = DefinedStep<Env, Record<string, number>>;

interface Booked {
  readonly id: string;
  /** The run that waits for the booking. */
  readonly waiter?: readonly [flow: Flow, run: string];
}

/** The cents of one tree, by the ids of its leaves. */
class Ledger extends DefinedObject {
  book(leaf: string, cents: number): void {
    this.store.set(leaf, (this.store.get<number>(leaf) ?? 0) + cents);
  }
  mark(leaf: string): void {
    this.store.set(leaf, 1);
  }
  all(): Record<string, unknown> {
    return Object.fromEntries(this.store.entries());
  }
}

const define = base.withEnv<Env>();

export function featuresOf({ keep, keepFailed }: Retention) {
  const ledger = define.objects("ledger", Ledger);
  const at = (id: string) => ledger.at(rootOf(id));
  const events = define.topic<Booked>("events");
  const tasks = define.jobs(
    "tasks",
    async ({ id, isFlaky }: Leaf, { env, publish }) => {
      await env.ask(id, isFlaky);
      publish(at(id)).book(id, 1);
    },
    { attempts: 1, keep, keepFailed },
  );
  const books = define.consumer(
    "books",
    () => events,
    ({ id, waiter }, { publish }) => {
      publish(at(id)).book(id, 1);
      if (!waiter) return;
      publish(flows[waiter[0]].at(waiter[1])).send(id, 0, { early: true });
    },
  );
  // Operators seek this one back, so its effect is idempotent.
  const mirror = define.consumer(
    "mirror",
    () => events,
    ({ id }, { publish }) => publish(ledger.at("mirror")).mark(id),
  );

  const insert =
    (id: string, cents: number) =>
    async ({ once, env: { db } }: DefinedContext<Env>): Promise<void> => {
      if (!db) throw new Error("a tree has a leaf in SQL, but no database");
      await once(db, async (tx: Sql) => {
        await tx.query("insert into cents values ($1, $2)", [id, cents]);
      });
    };

  async function perform(step: Step, flow: Flow, part: Part): Promise<void> {
    const { id } = part;
    const name = `${part.kind} ${id}`;
    const limit = part.timeout ? { timeout: part.timeout } : {};
    switch (part.kind) {
      case "run": {
        const child = flows[part.isSaga ? "sagas" : "parts"];
        const options = { ...limit, ...part.hasId && { id } };
        return await step.call(name, child, part, options);
      }
      case "job": {
        const options = { ...limit, ...part.key && { key: part.key } };
        return await step.call(name, tasks, part, options);
      }
      case "method":
        return await step.call(name, at(id)).book(id, 1);
      case "publish":
        return await step.do(
          name,
          ({ publish }) => publish(at(id)).book(id, 1),
        );
      case "topic":
        return await step.do(
          name,
          ({ publish }) => publish(events, { id }, { key: part.key }),
        );
      case "message":
        return await step.do(
          name,
          ({ publish }) => publish(events, { id, waiter: [flow, step.runId] }),
        );
      case "sql":
        return await step.do(name, insert(id, 1));
      case "gate":
        return await step.do(
          name,
          { attempts: 1 },
          ({ env }) => env.ask(id, true),
        );
      case "sleep":
        return await step.sleep(name, 1_500);
    }
  }

  const codeOf =
    (flow: Flow) => async (step: Step, tree: Tree): Promise<void> => {
      const done: Part[] = [];
      async function one(part: Part): Promise<void> {
        await perform(step, flow, part);
        done.push(part);
        if (part.kind === "message") await step.waitFor(part.id);
      }
      try {
        if (!tree.isParallel) {
          for (const part of tree.parts) await one(part);
        } else if (!tree.awaitsAll) await Promise.all(tree.parts.map(one));
        else {
          const ends = await Promise.allSettled(tree.parts.map(one));
          for (const end of ends) {
            if (end.status === "rejected") throw end.reason;
          }
        }
      } catch (error) {
        if (!tree.isSaga) throw error;
        for (const { id, kind } of done.flatMap(leavesOf)) {
          if (kind === "sql") {
            await step.shielded.do(`undo ${id}`, insert(id, -1));
          } else await step.shielded.call(`undo ${id}`, at(id)).book(id, -1);
        }
        // Without a further step, the failure is only a pause, and a retry rightly continues the saga.
        if (flow === "roots") await step.shielded.do("give up", () => {});
        throw error;
      }
    };
  const flowOf = (name: Flow, options: Partial<Retention>) =>
    define.workflow(name, codeOf(name), { attempts: 50, ...options });
  const flows: Record<Flow, ReturnType<typeof flowOf>> = {
    roots: flowOf("roots", {}),
    parts: flowOf("parts", { keep }),
    sagas: flowOf("sagas", { keep, keepFailed }),
  };
  return { ledger, events, tasks, books, mirror, ...flows };
}
