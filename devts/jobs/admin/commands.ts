/**
 * Lets the command line and the dashboard control the queues of a cluster. Their node may have neither the storage nor the options of a
 * queue, so it asks a node that has.
 */
import type { Scope } from "@devts/node";
import { internalsOf, quoted } from "@devts/node/internal";
import type { JobBytes } from "../owner/entry.ts";
import type { AnyQueue } from "./registry.ts";
import { type QueueSummary, summarize } from "./summary.ts";
import type {
  AddOptions,
  Job,
  JobFilter,
  Jobs,
  JobUpdate,
  ListOptions,
  QueueStats,
} from "../types.ts";

/** Name of the behaviour that answers for all queues of a node. */
const SERVICE = "devts.jobs";
/** Room in a reply for all but its jobs, in bytes. */
const ROOM = 8_192;

type AnyJob = Job<unknown, unknown>;
type Commanded = Pick<
  Jobs<unknown, unknown>,
  "list" | "get" | "add" | "retry" | "retryAll" | "remove" | "pause" | "resume"
>;

/** A queue, and its view for monitoring. */
interface Offered {
  readonly queue: Commanded;
  readonly observed: AnyQueue;
  /** Resolves to the sizes of its jobs; `null` if an older release owns it. */
  bytes(): Promise<JobBytes | null>;
}

/** The requests of the command line. The methods of the queue check the arguments. */
export interface CommandEvents {
  queues(): string[];
  stats(request: { queue: string }): QueueStats & { readonly bytes?: JobBytes };
  summary(request: { queue: string }): QueueSummary;
  /** Returns as many jobs as fit into a reply. */
  list(
    request: { queue: string; state: JobFilter; options: ListOptions },
  ): AnyJob[];
  get(request: { queue: string; id: string }): AnyJob | null;
  add(request: { queue: string; data?: unknown; options: AddOptions }): string;
  retry(
    request: { queue: string; id: string; changes: JobUpdate<unknown> },
  ): boolean;
  retryAll(request: { queue: string }): number;
  remove(request: { queue: string; id: string }): boolean;
  pause(request: { queue: string; isPaused: boolean }): null;
}

/** The queues of a node by name, and the scope in which it sends and answers requests. */
interface CommandService {
  readonly scope: Scope<CommandEvents>;
  readonly queues: Map<string, Offered>;
  isServing: boolean;
}

function createService(scope: Scope<CommandEvents>): CommandService {
  return { scope, queues: new Map(), isServing: false };
}

function serviceOf(scope: object): CommandService {
  return internalsOf(scope).node.shared(createService, SERVICE);
}

/** Returns the scope in which the node of another scope sends commands. */
export function commandScope(scope: object): Scope<CommandEvents> {
  return serviceOf(scope).scope;
}

/** Lets commands reach a queue, until its scope ends. */
export function offerCommands(
  scope: Scope,
  offered: Offered,
): void {
  const service = serviceOf(scope);
  service.queues.set(scope.name, offered);
  scope.defer(() => service.queues.delete(scope.name));
  if (!service.isServing) serve(service);
  service.isServing = true;
}

function serve({ scope, queues }: CommandService): void {
  const offered = (name: string, from: string): Offered => {
    // A right such as `*` must not reach queues that the other rights of a guest leave out.
    if (internalsOf(scope).isGuest(from)) {
      throw new Error("a guest cannot use the commands for jobs");
    }
    const queue = queues.get(name);
    if (queue) return queue;
    throw new Error(`this node has no queue ${quoted(name)}`);
  };
  const find = (name: string, from: string): Commanded =>
    offered(name, from).queue;
  scope.on("queues", () => [...queues.keys()]);
  scope.on(
    "stats",
    async ({ queue }, { from }) => {
      const one = offered(queue, from);
      const [stats, bytes] = await Promise.all([
        one.observed.stats(),
        one.bytes(),
      ]);
      return bytes ? { ...stats, bytes } : stats;
    },
  );
  scope.on(
    "summary",
    ({ queue }, { from }) => summarize(offered(queue, from).observed),
  );
  scope.on("get", ({ queue, id }, { from }) => find(queue, from).get(id));
  scope.on(
    "add",
    ({ queue, data, options }, { from }) =>
      find(queue, from).add(data, options),
  );
  scope.on(
    "retry",
    ({ queue, id, changes }, { from }) => find(queue, from).retry(id, changes),
  );
  scope.on("retryAll", ({ queue }, { from }) => find(queue, from).retryAll());
  scope.on("remove", ({ queue, id }, { from }) => find(queue, from).remove(id));
  scope.on("pause", async ({ queue, isPaused }, { from }) => {
    await find(queue, from)[isPaused ? "pause" : "resume"]();
    return null;
  });
  scope.on("list", async ({ queue, state, options }, { from }) => {
    const jobs: AnyJob[] = [];
    let room = scope.maxMessage - ROOM;
    for await (const job of find(queue, from).list(state, options)) {
      if ((room -= scope.codec.encode(job).length) < 0 && jobs.length > 0) {
        break;
      }
      jobs.push(job);
    }
    return jobs;
  });
}
