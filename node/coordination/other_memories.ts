/** Refuses the calls of servers that would not agree, as each has its own `memoryRegisters()`. */
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { CoordinationError } from "./errors.ts";
import type { Registers } from "./registers.ts";

/** The event by which others recognize a node that decides in its memory. It is never sent. */
export interface MemoryEvents {
  memory(): void;
}

/** The ids of the nodes of this process that have used some registers. */
const users = new WeakMap<Registers, Set<string>>();

/** Returns registers in memory whose calls reject while a member has other ones for the same behaviour. */
export function withoutOtherMemories(
  scope: Scope<MemoryEvents>,
  registers: Registers,
): Registers {
  const sharing = users.getOrInsertComputed(registers, () => new Set());
  sharing.add(scope.id);
  scope.on("memory", () => {});
  const internals = internalsOf(scope);
  const refusal = (): Promise<never> | undefined => {
    for (const id of scope.members.keys()) {
      if (sharing.has(id) || !internals.handles(id, "memory")) continue;
      if (internals.isGuest(id)) continue;
      const message =
        `Cannot use "${scope.name}": this node and node "${id}" would each decide alone, as each has its own memoryRegisters(). On servers, pass a \`storage\` instead; in a test, share one memoryRegisters()`;
      return Promise.reject(new CoordinationError("forbidden", message));
    }
  };
  return {
    ...registers,
    read: (key) => refusal() ?? registers.read(key),
    change: (...change) => refusal() ?? registers.change(...change),
  };
}
