/** Programs that compile with the types of released versions. Only the compiler checks them. */
import type { Client, WorkflowClient } from "@devts/devts/client";
import {
  define,
  type DefinedJobContext,
  type DefinedJobsOptions,
  type JobsDefinition,
} from "@devts/devts/define";
import type {
  Effects,
  Jobs,
  JobSchedule,
  ScheduleOptions,
} from "@devts/devts/jobs";
import {
  KeyedObject,
  type Remote,
  type RemoteMethod,
} from "@devts/devts/objects";
import { type Step, type Workflow, workflow } from "@devts/devts/workflows";
import type { Node } from "@devts/node";

/** Events of data that a generic program does not know. */
interface Crud<T> {
  all(): readonly T[];
  find(id: string): { readonly value: T };
  set(value: T): void;
  replace(values: readonly T[]): readonly T[];
}

export async function generic<T>(
  node: Node<Crud<T>>,
  load: () => Promise<T[]>,
  store: (value: T) => void,
  value: T,
): Promise<void> {
  node.on("all", load);
  node.on("find", () => ({ value }));
  node.on("set", (given) => store(given));
  node.on("replace", (values) => values);
  await node.emit("set", value);
  await node.send("b", "set", value);
  await node.deliver("set", value);
  const values: readonly T[] = await node.request("b", "replace", [value]);
  values.forEach(store);
  for await (const { data } of node.events("set")) store(data);
}

interface Article {
  readonly name: string;
  /** Not set in articles that are sent. */
  format?(): string;
}

/** A class with methods, which a codec of the program encodes. */
class Money {
  constructor(readonly cents: number) {}
  plus({ cents }: Money): Money {
    return new Money(this.cents + cents);
  }
}

interface Shop {
  change(article: Article): Article;
  pay(sum: Money): Money;
}

export async function methods(node: Node<Shop>): Promise<void> {
  node.on("change", ({ name }) => ({ name }));
  node.on("pay", (sum) => sum.plus(new Money(1)));
  await node.emit("change", { name: "tea" });
  await node.deliver("pay", new Money(3));
  const sum: Money = await node.request("b", "pay", new Money(3));
  sum.plus(sum);
}

interface Dates {
  readonly plain: Date;
  readonly frozen: Omit<Date, `set${string}`>;
}

export function dates(
  step: Step,
  load: () => Dates & { link: URL },
): Promise<Dates & { link: string }> {
  return step.do("load", load);
}

/** Overrides `exclusive`, with a parameter of its own. */
export class Labelled extends KeyedObject {
  override exclusive<T>(work: () => T | Promise<T>, label = ""): Promise<T> {
    this.store.set("label", label);
    return super.exclusive(work);
  }
}

/** Passes `exclusive` as a callback. */
export class Serial extends KeyedObject {
  all(): Promise<number[]> {
    return Promise.all([() => 1, () => 2].map(this.exclusive, this));
  }
}

/** A class can have its own `publish`, and only that is a remote method. */
export class Blog extends KeyedObject {
  publish(title: string): string {
    return title;
  }
}

export class Author extends KeyedObject {
  write(blog: Remote<Blog>, mails: Jobs<string, void>): Promise<string> {
    this.publish(blog, "publish", "Tea");
    this.publish<[Jobs<string, void>, string]>(mails, "ada");
    return blog.publish("Tea");
  }
  forward(...args: Parameters<KeyedObject["publish"]>): void {
    this.publish(...args);
    this.publish.apply(this, args);
  }
}

export const remoteMethods: Record<RemoteMethod<Author>, 1> = {
  write: 1,
  forward: 1,
};
export const fakes: Effects["publish"][] = [
  () => {},
  (..._args: unknown[]) => {},
  (..._args: never[]) => {},
  (_to: Jobs<string, void>, _data: string) => {},
  (..._args: Parameters<Effects["publish"]>) => {},
];

/** A test can still implement the client of routes that have no rule `find`. */
export function mockClient(
  orders: WorkflowClient<string, string, unknown>,
): Client<{
  objects: { rooms: { objects: object } };
  workflows: { orders: { workflow: Workflow<string, string> } };
}> {
  return { rooms: () => ({}), orders };
}

/** A fake still fits the inferred type of a workflow. */
export function workflowOr(
  node: Node,
  fake?: Workflow<string, string>,
): object {
  let orders = node.use("orders", workflow((_, id: string) => id, { keep: 1 }));
  if (fake) orders = fake;
  return orders;
}

/** Wraps the handler of each queue, and gives it default options. */
export const guardedJobs: typeof define.jobs = (name, handler, options) =>
  define.jobs(name, (data, context) => {
    context.signal.throwIfAborted();
    return handler(data, context);
  }, { attempts: 5, ...options });

/** Replaces `jobs` with a function that has a signature of its own. */
export const billing: typeof define = {
  ...define,
  jobs: <T, R>(
    name: string,
    handler: (data: T, context: DefinedJobContext) => R | PromiseLike<R>,
    options?: DefinedJobsOptions,
  ) => define.jobs(`billing-${name}`, handler, options),
};

export function queueOf<T>(
  handler: (data: T) => void,
  options: Parameters<typeof define.jobs>[2],
): JobsDefinition<T> {
  return define.jobs("queue", handler, options);
}

export function withEnvelope<T>(
  handler: (data: T) => void,
  options: Parameters<typeof define.jobs<T>>[2],
): JobsDefinition<{ data: T }> {
  return define.jobs("queue", (job: { data: T }) => handler(job.data), options);
}

export function withoutData(
  options: Parameters<typeof define.jobs>[2],
): JobsDefinition<void> {
  const queue = define.jobs("queue", () => {}, options);
  return queue;
}

type QueueOptions = Parameters<typeof define.jobs>[2];
declare function withDefaults(options: QueueOptions): QueueOptions;
export const ourJobs: typeof define.jobs = (name, handler, options) =>
  define.jobs(name, handler, withDefaults(options));

declare function watched<T, R>(
  queue: JobsDefinition<T, R>,
): JobsDefinition<T, R>;
export const watchedJobs: typeof define.jobs = (name, handler, options) =>
  watched(define.jobs(name, handler, options));

export function delayed<T, R>(queue: Jobs<T, R>): Jobs<T, R> {
  return { ...queue, add: (data) => queue.add(data, { delay: 1_000 }) };
}

/** Passes `retryAll` as a callback. */
export function retryAfter(
  repair: Promise<unknown>,
  mails: Jobs<string, void>,
): Promise<number> {
  return repair.then(mails.retryAll);
}

/** A schedule has all its options. */
export function optionsOf(
  schedule: JobSchedule<string>,
): Required<ScheduleOptions<string>> {
  return schedule;
}

/** Passes `retry` as a callback. */
export function retryEach(
  orders: Workflow<string, void>,
  ids: Set<string>,
): void {
  ids.forEach(orders.retry.bind(orders));
  [...ids].map(orders.retry);
}

declare function withLogging<A extends unknown[], R>(
  call: (...args: A) => R,
): (...args: A) => R;
/** An overload of `define.jobs` would lose the type of the data here. */
export const loggedQueue: JobsDefinition<string, number> = withLogging(
  define.jobs,
)("a", (text: string) => text.length);
