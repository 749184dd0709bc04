/** The world outside of the servers. It records what handlers and functions do, and lets handlers fail. */
import { pick } from "../compositions/trees.ts";
import type { Work } from "./trees.ts";

/** The `runTimeout` of all handlers, in ms. */
export const RUN_TIMEOUT = 5_000;

export type Verb =
  // Handlers. One that is `late` has outlasted its `runTimeout`.
  | "begins"
  | "works"
  | "stops"
  | "fails"
  | "is late"
  // Functions. A replay repeats these, and a crash can undo them.
  | "starts"
  | "returns"
  | "resolves early"
  | "rejects with its own failure"
  | "needs no compensation"
  | "compensates a cancel"
  | "compensates a failure"
  // Operators.
  | "may be cancelled"
  | "is cancelled"
  | "may be removed"
  | "is not removed"
  | "is retried"
  // Servers.
  | "logs";

export interface Entry {
  /** The id of a part, or of a server. */
  readonly id: string;
  readonly verb: Verb;
  readonly time: number;
  /** For a handler, the id that its context has. */
  readonly detail: string;
}

const REPLAYED = /^(?:starts|returns|resolves|rejects|needs|compensates)/;
const WEEK = 7 * 86_400_000;

export class World {
  readonly form: "workflow" | "define" = pick(["workflow", "define"]);
  /** The `keepFailed` of roots, of the other runs, and of jobs, in ms. */
  readonly keepRoots: number = Math.random() < 0.1 ? 4_000 : WEEK;
  readonly keepChildren: number = pick([2_000, WEEK]);
  readonly keepJobs: number = Math.random() < 0.2 ? 2_000 : WEEK;
  readonly entries: Entry[] = [];
  isDown = true;
  onEntry: (entry: Entry) => void = () => {};

  note(id: string, verb: Verb, detail = ""): void {
    if (REPLAYED.test(verb) && this.has(id, verb)) return;
    const entry = { id, verb, time: Date.now(), detail };
    this.entries.push(entry);
    this.onEntry(entry);
  }

  all(id: string, verb: Verb): Entry[] {
    return this.entries.filter((one) => one.id === id && one.verb === verb);
  }

  has(id: string, ...verbs: Verb[]): boolean {
    return this.entries.some((one) =>
      one.id === id && verbs.includes(one.verb)
    );
  }

  // Faults aim at the calls of each method, so the dangerous moments have their own.

  begin({ id }: Work, key: string): void {
    this.note(id, "begins", key);
  }

  /** Makes the effect of a handler that has begun at a time, once for each key. Returns false if it fails. */
  finish({ id, failures }: Work, key: string, began: number): boolean {
    if (Date.now() - began > RUN_TIMEOUT) {
      // An exception to the invariants: a handler can outlast `runTimeout`.
      this.note(id, "is late", key);
      return false;
    }
    if (this.all(id, "works").some(({ detail }) => detail === key)) return true;
    const fails = this.isDown && this.all(id, "fails").length < failures;
    this.note(id, fails ? "fails" : "works", key);
    return !fails;
  }

  compensate(id: string, isCancel: boolean): void {
    this.note(id, `compensates a ${isCancel ? "cancel" : "failure"}`);
  }

  /** Notes that the function of a run returns, so that the run closes. */
  close(id: string): void {
    this.note(id, "returns");
  }
}
