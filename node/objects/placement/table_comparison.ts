/**
 * A node may miss a new table without noticing anything. So it regularly sends a random host the number of each
 * table. All tables that go to the same host share one message, as an idle server may have dozens.
 */
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf, perNode } from "../../behaviours/scope_internals.ts";
import { sharedTimers } from "../../common/shared_timers.ts";
import type { Exchange } from "../peers/exchange.ts";
import {
  NUMBER,
  NUMBERS,
  readName,
  readTableNumber,
  writeName,
  writeTableNumber,
} from "../wire/object_messages.ts";

/** Interval of the comparisons, in ms. */
const INTERVAL = 10_000;
/** Upper limit of the length of a name and its number, in bytes. */
const MAX_ENTRY = 1_024;

/** The table of one feature. */
export interface ComparedTable {
  readonly number: number;
  /** Returns the other host that a random number below 1 selects, if there is one. */
  partner(random: number): string | undefined;
  /** Handles the number of the table of another node. */
  compare(node: string, number: number): void;
}

interface Feature {
  readonly scope: Pick<Scope, "id" | "name" | "clock" | "random" | "signal">;
  readonly exchange: Exchange;
  readonly table: ComparedTable;
}

const comparisonOf = perNode(() => new TableComparison());

/** Compares the table of a feature with those of other nodes, until the feature ends. */
export function keepComparing(feature: Feature): void {
  if (!feature.scope.signal.aborted) comparisonOf(feature.scope).add(feature);
}

class TableComparison {
  readonly #features = new Map<string, Feature>();
  #cancel = (): void => {};

  add(feature: Feature): void {
    const { scope, exchange } = feature;
    const features = this.#features;
    if (features.size === 0) this.#plan(scope);
    features.set(scope.name, feature);
    scope.signal.addEventListener("abort", () => {
      if (features.get(scope.name) === feature) features.delete(scope.name);
      if (features.size === 0) this.#cancel();
    });
    exchange.on(NUMBERS, (reader, from) => {
      while (!reader.done) {
        const name = readName(reader);
        const number = readTableNumber(reader);
        features.get(name)?.table.compare(from, number);
      }
      return null;
    });
  }

  #plan({ clock, random }: Pick<Scope, "clock" | "random">): void {
    this.#cancel = sharedTimers(clock).after(INTERVAL, () => {
      this.#plan({ clock, random });
      const choice = random();
      const groups = Map.groupBy(
        this.#features.values(),
        ({ table }) => table.partner(choice),
      );
      for (const [node, features] of groups) {
        if (node !== undefined) tell(node, features);
      }
    });
  }
}

function tell(node: string, features: readonly Feature[]): void {
  const carrier = features.length > 1 &&
    features.find((feature) => canCarry(feature, node));
  if (!carrier) {
    for (const { exchange, table } of features) {
      exchange.tell(node, NUMBER, (to) => writeTableNumber(to, table.number));
    }
    return;
  }
  const count = Math.max(1, Math.floor(carrier.exchange.maxBody / MAX_ENTRY));
  for (let at = 0; at < features.length; at += count) {
    carrier.exchange.tell(node, NUMBERS, (to) => {
      for (const { scope, table } of features.slice(at, at + count)) {
        writeName(to, scope.name);
        writeTableNumber(to, table.number);
      }
    });
  }
}

/** Returns true if a node takes the numbers of other features from this one. A guest has rights to single features. */
function canCarry({ scope }: Feature, node: string): boolean {
  const internals = internalsOf(scope);
  return internals.handles(node, "m") && !internals.node.isGuest();
}
