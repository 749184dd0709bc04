/** Gives up the running steps when a workflow closes, so that no owner waits for their lease. */
import type { Scope } from "@devts/node";
import { settledWithin } from "@devts/node/internal";
import { graceOf } from "../../work/workers/owner_calls.ts";

export class Shutdown {
  hasBegun = false;
  /** Are called when it begins, while the runs can still be changed and called. It waits briefly for them. */
  readonly followers = new Set<() => unknown>();

  constructor(scope: Scope) {
    scope.defer(() => {
      this.hasBegun = true;
      const all = Promise.all(Array.from(this.followers, (one) => one()));
      return settledWithin(scope.clock, all, graceOf(scope));
    }, { isFirst: true });
  }
}
