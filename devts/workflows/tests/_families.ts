/** The runs of the simulation of `step.call`: what each kind does, what its client does, and how it must end. */
import type { Jobs } from "@devts/devts/jobs";
import { KeyedObject, type Objects } from "@devts/node/objects";
import type { Step, Workflow } from "../mod.ts";

/** What outlasts all servers. */
export class World {
  /** The runs whose jobs fail. */
  readonly broken = new Set<string>();
  /** How often each run was refused. */
  readonly refusals = new Map<string, number>();
}

/** The effects of a run and its children, in their order. */
export class Notes extends KeyedObject {
  add(note: string): string {
    this.store.append("note/", note);
    return note;
  }
  all(): string[] {
    return this.store.list("note/");
  }
}

/** A child has the id of its parent, and its task. */
export type Task = readonly [id: string, task: "work" | "hold", time: number];

/** The features of a node, and its time. */
export interface App {
  readonly world: World;
  readonly notes: Objects<Notes & { refuse(): void }>;
  readonly labels: Jobs<string, string>;
  readonly children: Workflow<Task, string>;
  readonly parents: Workflow<string, unknown>;
  pause(time: number): Promise<void>;
  random(): number;
}

export interface Kind {
  run(step: Step, app: App, id: string): Promise<unknown>;
  /** Starts the run, and acts on it. By default, it only starts it. */
  client?(app: App, id: string): Promise<unknown>;
  /** Its result or the reason why it has none, and its sorted notes. */
  readonly end: RegExp;
}

/** A child works and awaits a job, or holds something until it is cancelled. Its compensation takes `time`. */
export async function child(
  step: Step,
  app: App,
  [id, task, time]: Task,
): Promise<string> {
  const notes = app.notes.get(id);
  try {
    if (task === "hold") await step.waitFor("never");
    await step.do("work", async ({ publish, signal }) => {
      publish(notes, "add", "work");
      await app.pause(time);
      signal.throwIfAborted();
    });
    return time > 5_000 ? "slow" : await step.call("label", app.labels, id);
  } catch (error) {
    if (!(error instanceof Error) || error.name !== "AbortError") throw error;
    await step.shielded.sleep("return", time);
    await step.shielded.call("undo", notes, "add", "undo");
    throw error;
  }
}

function start({ parents }: App, id: string): Promise<string> {
  return parents.start(id, { id });
}

async function untilChild(app: App, id: string): Promise<void> {
  while (!await app.children.get(id)) await app.pause(200);
}

export const KINDS = {
  all: {
    run: (step, { notes, labels, children }, id) =>
      Promise.all([
        step.call("method", notes.get(id), "add", "method"),
        step.call("job", labels, id),
        step.call("run", children, [id, "work", 1_500]),
      ]),
    end: /^method,label,label: job,job,method,work$/,
  },
  cancel: {
    async run(step, { notes, children }, id) {
      await step.call("begin", notes.get(id), "add", "begin");
      await Promise.allSettled(
        [1_000, 6_000].map((time) =>
          step.call("hold", children, [id, "hold", time])
        ),
      );
      return await step.shielded.do("refund", async ({ publish }) => {
        const { length } = await notes.get(id).all();
        publish(notes.get(id), "add", `after ${length}`);
      });
    },
    async client(app, id) {
      await start(app, id);
      const steps = async (): Promise<number> =>
        (await app.parents.get(id))?.steps.length ?? 0;
      while (await steps() < 3) await app.pause(50);
      await app.parents.cancel(id);
    },
    end: /^cancelled: after 3,begin,undo,undo$/,
  },
  race: {
    run: (step, { children }, id) =>
      Promise.race([
        step.call("hold", children, [id, "hold", 0]),
        step.sleep("limit", 2_000),
      ]),
    end: /^undefined: undo$/,
  },
  remove: {
    run: (step, { children }, id) =>
      step.call("hold", children, [id, "hold", 0], { id }),
    async client(app, id) {
      await start(app, id);
      await untilChild(app, id);
      await app.parents.remove(id);
    },
    end: /^missing: undo$/,
  },
  timeout: {
    run: (step, { notes, children }, id) =>
      step.call("hold", children, [id, "hold", 2_000], { timeout: 1_000 })
        .catch(async ({ name }: Error) => [
          name,
          await step.do("refund", () => notes.get(id).all()),
        ]),
    end: /^TimeoutError,undo: undo$/,
  },
  retry: {
    run: (step, { children }, id) =>
      Promise.all([
        step.call("broken", children, [id, "work", 0]),
        step.call("slow", children, [id, "work", 6_000]),
      ]),
    async client(app, id) {
      app.world.broken.add(id);
      await app.parents.result(await start(app, id)).catch(() => {});
      await app.pause(10_000 * app.random());
      app.world.broken.delete(id);
      await app.parents.retry(id);
    },
    end: /^label,slow: job,work,work$/,
  },
  stranger: {
    run: (step, { children }, id) =>
      step.call("run", children, [id, "hold", 0], { id }).catch(String),
    async client(app, id) {
      await app.children.start([id, "work", 0], { id });
      await start(app, id);
    },
    end: /is taken by another run.*: job,work$/,
  },
  refused: {
    run: (step, { notes }, id) =>
      step.call("take", notes.get(id), "refuse").catch(String),
    end: /^Error: sold out: $/,
  },
  /** The first answer to each of its steps is lost. */
  lossy: {
    run: (step, { notes, labels, children }, id) =>
      Promise.all([
        step.call("job", labels, id),
        step.call("run", children, [id, "work", 0]),
        // It fails, unless a crash has made its answer come again.
        step.call("method", notes.get(id), "add", "method").catch(() => {})
          .then(() => "over"),
      ]),
    end: /^label,label,over: job,job,method,work$/,
  },
  /** The result of its child is lost each time, and then the child. */
  orphan: {
    run: (step, { children }, id) =>
      step.call("run", children, [id, "work", 0], { id }).catch(String),
    async client(app, id) {
      await start(app, id);
      await untilChild(app, id);
      await app.children.result(id);
      await app.children.remove(id);
    },
    end: /has no result.*: job,work$/,
  },
  /** Its step is long, so the run often moves meanwhile. */
  moved: {
    async run(step, { notes, pause }, id) {
      await step.do("long", async ({ publish }) => {
        publish(notes.get(id), "add", "long");
        await pause(8_000);
      });
      step.call("last", notes.get(id), "add", "last");
    },
    end: /^undefined: last,long$/,
  },
  /** It returns with more calls than may be open. */
  hasty: {
    run(step, { notes }, id) {
      for (const note of "abcdef") step.call(note, notes.get(id), "add", note);
      return Promise.resolve();
    },
    end: /^undefined: a,b,c,d,e,f$/,
  },
} as const satisfies Record<string, Kind>;

export type KindName = keyof typeof KINDS;

/** Returns the kind that an id starts with. */
export function kindOf(id: string): Required<Kind> {
  const [, kind] = Object.entries<Kind>(KINDS)
    .find(([name]) => id.startsWith(`${name} `)) ?? [];
  if (!kind) throw new TypeError(`"${id}" has no kind`);
  return { client: start, ...kind };
}
