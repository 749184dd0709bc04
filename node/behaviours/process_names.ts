/** The names of processes. Each start of a node is another process, even if the node keeps its id. */
import type { Scope } from "./scope.ts";
import { perNode } from "./scope_internals.ts";

type NamedScope = Pick<Scope, "wallClock" | "random">;

const ownOf = perNode((scope: NamedScope) => {
  const start = Math.floor(scope.wallClock()).toString(36).padStart(9, "0");
  const random = Math.floor(scope.random() * 2 ** 48).toString(36);
  return { name: `${start}:${random}`, parts: 0 };
});

/** Returns the name of the process of a scope. The names of later processes sort after it. */
export function processName(scope: NamedScope): string {
  return ownOf(scope).name;
}

/** Returns a new name for a part of this process, such as the workers of a queue. Later ones sort after it. */
export function newPartName(scope: NamedScope): string {
  const process = ownOf(scope);
  return `${process.name}.${(process.parts++).toString(36).padStart(4, "0")}`;
}

/** Returns the process of a part, or the process itself. */
export function processOf(name: string): string {
  const end = name.indexOf(".");
  return end < 0 ? name : name.slice(0, end);
}

/** Returns false for a name in a row that 0.5.0 has stored, when each feature made up its own. No storage knows those. */
export function isRecorded(process: string): boolean {
  return process.includes(":");
}
