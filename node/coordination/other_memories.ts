/** Notices servers that do not agree, as each has its own `memoryRegisters()`. */
import { pause } from "@devts/routing/clock";
import { CallSite, see } from "../common/call_sites.ts";
import type { Scope } from "../behaviours/scope.ts";
import { areInMemory } from "./memory.ts";
import type { Registers } from "./registers.ts";

/** The message of nodes that decide in their memory. */
export interface MemoryEvents {
  /** Names the registers of a node. */
  memory(name: string): void;
}

/** Pauses before the messages to a node that has joined, which may learn late who handles them, in ms. */
const PAUSES = [1_000, 4_000, 16_000];

/** Registers in memory. Nodes of one process may share them. */
interface Memory {
  readonly name: string;
  hasWarned: boolean;
}

const memories = new WeakMap<Registers, Memory>();

/** Logs a warning once another node uses other registers in memory for the same behaviour. */
export function noticeOtherMemories(
  scope: Scope<MemoryEvents>,
  registers: Registers,
): void {
  if (!areInMemory(registers)) return;
  const { clock, id, incarnation, signal } = scope;
  const usedAt = new CallSite().line();
  const own = memories.get(registers) ??
    { name: `${id} ${incarnation}`, hasWarned: false };
  memories.set(registers, own);
  scope.on("memory", (other, { from }) => {
    if (other === own.name || own.hasWarned) return;
    own.hasWarned = true;
    scope.logger.warn(
      `this node and node "${from}" each decide alone, as each has its own memoryRegisters(): on servers, pass \`voters\` and a \`storage\` instead${
        see(usedAt)
      }`,
    );
    scope.send(from, "memory", own.name).catch(() => {});
  });
  const announce = async (): Promise<void> => {
    for (const time of PAUSES) {
      await pause(clock, time, signal);
      if (signal.aborted || own.hasWarned) return;
      await scope.emit("memory", own.name).catch(() => {});
    }
  };
  announce();
  scope.onSystem("join", announce);
}
