/** An application that performs a tree, with either form of a workflow. */
import type { Node } from "@devts/devts";
import type { define, mount } from "@devts/devts/define";
import type { Jobs } from "@devts/devts/jobs";
import type {
  Step,
  StepContext,
  Workflow,
  workflow,
} from "@devts/devts/workflows";
import {
  type Guard,
  isGuard,
  isWork,
  type Part,
  type Run,
  type Work,
} from "./trees.ts";
import { RUN_TIMEOUT, type World } from "./world.ts";

/** The exports of devts, or of a copy with a planted fault. */
export interface Modules {
  readonly define: typeof define;
  readonly mount: typeof mount;
  readonly workflow: typeof workflow;
}

export type Flow = Pick<
  Workflow<Run, void>,
  "start" | "get" | "list" | "cancel" | "retry" | "remove"
>;

export interface App {
  readonly node: Node;
  readonly roots: Flow;
  readonly children: Flow;
  readonly tasks: Pick<
    Jobs<Work, boolean>,
    "list" | "get" | "cancel" | "retry" | "retryAll" | "remove"
  >;
}

/** The methods that both forms of `step` have. Their targets differ. */
interface Steps extends Pick<Step, "sleep"> {
  do(
    name: string,
    work: (context: StepContext) => Promise<boolean>,
  ): Promise<unknown>;
  call(name: string, to: never, input: never, options: object): unknown;
}
type AnyStep = Steps & { readonly shielded: Steps };

/** Resolves to false if it has stopped early, as a stream does that ends silently at an abort. */
async function handle(
  world: World,
  work: Work,
  context: Pick<StepContext, "id" | "signal">,
): Promise<boolean> {
  const began = Date.now();
  world.begin(work, context.id);
  await new Promise((resolve) => setTimeout(resolve, work.time));
  if (work.readsSignal && context.signal.aborted) {
    world.note(work.id, "stops");
    return false;
  }
  if (world.finish(work, context.id, began)) return true;
  throw new Error(`${work.id} has failed`);
}

function functionOf(
  world: World,
  targetOf: (kind: "job" | "run") => unknown,
): (step: AnyStep, run: Run) => Promise<void> {
  return async (step, { id, body, last }) => {
    function start(part: Work | Run): unknown {
      const { kind, id, timeout } = part;
      const steps = part.isShielded ? step.shielded : step;
      if (kind === "do") return steps.do(id, (one) => handle(world, part, one));
      const options = {
        ...timeout && { timeout },
        ...kind === "run" && { id },
      };
      // Each form gets its own targets, and each target its kind of input.
      return steps.call(id, targetOf(kind) as never, part as never, options);
    }

    async function call(child: Run): Promise<void> {
      try {
        await start(child);
      } catch (error) {
        const isStopped = isAbort(error) ||
          String(error).includes(`"${child.id}" of "children" was cancelled`);
        if (!isStopped) world.note(child.id, "rejects with its own failure");
        throw error;
      }
    }

    async function guard({ kind, id, body, undo }: Guard): Promise<void> {
      try {
        await perform(body);
        world.note(id, "needs no compensation");
      } catch (error) {
        if (kind === "onCancel" && !isAbort(error)) {
          world.note(id, "needs no compensation");
          throw error;
        }
        world.compensate(id, isAbort(error));
        if (kind !== "finally") await perform(undo);
        if (kind !== "swallow") throw error;
      } finally {
        if (kind === "finally") await perform(undo);
      }
    }

    async function later(parts: readonly Part[]): Promise<void> {
      const all = parts.map((one) => isWork(one) ? start(one) : perform(one));
      for (const one of all.reverse()) await one;
    }

    async function perform(part: Part): Promise<unknown> {
      if (isWork(part)) {
        return await start(part) || world.note(part.id, "resolves early");
      }
      if (isGuard(part)) return await guard(part);
      switch (part.kind) {
        case "run":
          return await call(part);
        case "sleep":
          return await step.sleep(part.id, part.time);
        case "sequence":
          for (const one of part.parts) await perform(one);
          return;
        case "all":
          return await Promise.all(part.parts.map(perform));
        case "race":
          return await Promise.race(part.parts.map(perform));
        case "later":
          return await later(part.parts);
        case "allSettled":
          for (const end of await Promise.allSettled(part.parts.map(perform))) {
            if (end.status === "rejected") throw end.reason;
          }
      }
    }

    world.note(id, "starts");
    await perform(body);
    if (last) start(last);
    world.close(id);
  };
}

function isAbort(error: unknown): boolean {
  return error instanceof Error && error.name === "AbortError";
}

export function appOf(
  { define, mount, workflow }: Modules,
  node: Node,
  world: World,
): App {
  const rules = { attempts: 1, runTimeout: RUN_TIMEOUT };
  const ofRoots = { ...rules, keepFailed: world.keepRoots };
  const ofChildren = { ...rules, keepFailed: world.keepChildren };
  const job = define.jobs(
    "tasks",
    (work: Work, context) => handle(world, work, context),
    { ...rules, keepFailed: world.keepJobs },
  );
  if (world.form === "define") {
    const code = functionOf(world, (kind) => kind === "job" ? job : children);
    const roots = define.workflow("roots", code, ofRoots);
    const children: typeof roots = define.workflow(
      "children",
      code,
      ofChildren,
    );
    return { node, ...mount(node, { tasks: job, roots, children }) };
  }
  const { tasks } = mount(node, { tasks: job });
  const code = functionOf(world, (kind) => kind === "job" ? tasks : children);
  const roots = node.use("roots", workflow(code, ofRoots));
  const children: Flow = node.use("children", workflow(code, ofChildren));
  return { node, tasks, roots, children };
}
