/**
 * A function of `once` is **abandoned** if it may still run after the end of its transaction. Its statements reject, so
 * that its `finally` blocks run. But it may not have awaited them yet, and devts cannot reach the promises that an ORM
 * or an `async` helper derives from them. So this file recognizes their rejections, which would end the process.
 */
import {
  type BackendContext,
  guardRejections,
  keepOrigin,
  originOfSection,
  propertiesOf,
} from "@devts/node/internal";
import { warnOfRejection } from "./effect_warnings.ts";
import { codeOf } from "../failures.ts";
import { EndedError, type Gate } from "../libraries/gate.ts";
import type { Library } from "../libraries/library.ts";

/** The codes of a statement that was cancelled, followed a cancelled one, lost its backend, or was refused by Prisma. */
const INTERRUPTED = ["57014", "25P02", "57P01", "CONNECTION_CLOSED", "P2028"];
/** Time after a rollback or a refusal for which a rejection without an async context can be its result, in ms. */
const RECENT = 60_000;
/** In Bun, a promise that only passes a rejection on has no async context. */
const LOSES_CONTEXT = Boolean(globalThis.process?.versions?.["bun"]);

/** The node of each abandoned function, by its gate. */
const nodes = new WeakMap<object, BackendContext>();
/** The last rollback or refusal with each library. */
const latest = new Map<Library, { node: BackendContext; time: number }>();
/** Number of abandoned functions that have not ended. */
let running = 0;

/** From now on, the unhandled rejections of the function behind this gate are only logged. */
export function abandon(
  node: BackendContext,
  library: Library,
  gate: Gate,
  working: Promise<unknown>,
): void {
  if (!nodes.has(gate)) {
    keepOrigin(gate);
    running++;
    working.then(() => running--, () => running--);
  }
  nodes.set(gate, node);
  latest.set(library, { node, time: node.clock.now() });
  guardRejections(reportOf);
}

function reportOf(reason: unknown): (() => void) | undefined {
  const gate = originOfSection();
  const node = gate ? nodes.get(gate) : nodeByError(reason);
  return node && (() => warnOfRejection(node, reason));
}

/** Recognizes a rejection without an async context, such as that of a promise which a driver rejects directly. */
function nodeByError(reason: unknown): BackendContext | undefined {
  for (const [library, { node, time }] of latest) {
    if (node.clock.now() - time > RECENT) continue;
    const errors = [reason, library.unwrap?.(propertiesOf(reason))];
    const isOurs = errors.some((error) =>
      error instanceof EndedError || INTERRUPTED.includes(codeOf(error))
    );
    // Kysely, Knex and Sequelize refuse late statements themselves, with errors that have no code.
    if (isOurs || LOSES_CONTEXT && running > 0) return node;
  }
}
