/** The features of a node to which outboxes can send, each with its senders. */
import type { Scope } from "../../behaviours/scope.ts";
import { perNode } from "../../behaviours/scope_internals.ts";
import { setBounded } from "../../common/bounded.ts";
import { type Item, itemOf, partsOf } from "./addresses.ts";
import type { Origins } from "./origins.ts";
import { type OutboxTarget, Sender } from "./sender.ts";
import { SenderWork } from "./sender_work.ts";

/** Maximum number of keys of a feature whose senders are kept. A new sender costs one further call. */
const MAX_KEYS = 2_000;

/** The targets of one node, by the names of their features. */
interface Targets {
  readonly whole: Map<string, Sender>;
  readonly keyed: Map<string, (key: string) => Sender>;
}

const targetsOf = perNode<Targets>(() => ({
  whole: new Map(),
  keyed: new Map(),
}));

/** Lets outboxes send to the feature of this scope. */
export function offerTarget<T>(
  scope: Scope<never>,
  target: OutboxTarget<T>,
): void {
  const { whole } = targetsOf(scope);
  whole.set(scope.name, new Sender(new SenderWork(scope), target));
  scope.defer(() => void whole.delete(scope.name));
}

/** Lets outboxes send to each key of the feature of this scope. */
export function offerKeys<T>(
  scope: Scope<never>,
  targetOf: (key: string) => OutboxTarget<T>,
): void {
  const { keyed } = targetsOf(scope);
  const senders = new Map<string, Sender>();
  const shared = new SenderWork(scope);
  // A receipt that nobody confirms would keep its key for 30 days, even after `store.clear()`.
  shared.flushAtShutdown();
  keyed.set(scope.name, (key) => {
    const sender = senders.get(key) ?? new Sender(shared, targetOf(key));
    setBounded(senders, key, sender, MAX_KEYS);
    return sender;
  });
  scope.defer(() => void keyed.delete(scope.name));
}

/** Returns the sender to an address, if the node of a scope has its feature. */
export function senderOf(scope: object, address: string): Sender | undefined {
  const { whole, keyed } = targetsOf(scope);
  const [feature, key] = partsOf(address);
  return key === undefined ? whole.get(feature) : keyed.get(feature)?.(key);
}

/** Does the same as {@linkcode itemOf}, with the targets on the node of a scope. */
export function itemIn(
  scope: object,
  from: string,
  args: readonly unknown[],
  origins?: Origins,
): Item {
  return itemOf(from, (name) => senderOf(scope, name)?.target, args, origins);
}

/** Returns true if the node of a scope has a queue or a topic. */
export function hasTargets(scope: object): boolean {
  return targetsOf(scope).whole.size > 0;
}
