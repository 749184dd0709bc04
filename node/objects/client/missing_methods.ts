/**
 * Decides whether a call keeps waiting after the owner of its key has answered that it lacks the method. During a
 * rolling deploy, the key soon moves to a server that has it. If no server has it and none is being replaced, the
 * caller was deployed before the servers, and waiting only hides that.
 *
 * Servers list their methods in the report for tools. One that does not say counts as having the method.
 */
import { pause } from "@devts/routing/clock";
import { isAway } from "../../behaviours/members.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { warnEvery } from "../../common/warnings.ts";
import { isFeatureReport } from "../admin/messages.ts";
import { serviceOf } from "../admin/service.ts";
import type { ExchangeEvents } from "../peers/exchange.ts";
import { DELIVER, DELIVERED } from "../outbox/durable_calls.ts";
import type { SharedTable } from "../placement/shared_table.ts";
import { nodeOf } from "../placement/table.ts";

/** Time after a server has left for which its replacement is expected, in ms. */
const REPLACEMENT = 30_000;
/** Time limit of a report, and the time for which a finding is reused, in ms. */
const TIMEOUT = 2_000;
const FRESH = 500;
/** Interval of the warnings about one method, in ms. */
const WARN_INTERVAL = 60_000;

/** The dependencies of {@linkcode MissingMethods}. */
export interface MissingMethodsContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly table: SharedTable;
  /** Name of the class. */
  readonly title: string;
  /** `true` for a class of devts, whose methods depend only on the release. */
  readonly isOwnClass: boolean;
}

/** A call that an owner has refused. */
export interface RefusedMethod {
  readonly method: string;
  readonly owner: string;
}

/** The methods that owners lack. */
export class MissingMethods {
  readonly #context: MissingMethodsContext;
  readonly #started: number;
  /** When a server last left the cluster, in ms. */
  #leftAt = -Infinity;
  /** For each server and method, `true` if the server lacks it. The size is at most servers times methods. */
  readonly #findings = new Map<string, Promise<boolean>>();

  constructor(context: MissingMethodsContext) {
    const { scope } = this.#context = context;
    this.#started = scope.clock.now();
    scope.onSystem("leave", ({ member }) => {
      if (this.#servers.includes(member.id)) this.#leftAt = scope.clock.now();
    });
  }

  /**
   * Resolves to the reason for which a call should fail now. Otherwise resolves to `null`, and logs why it waits.
   *
   * @param isPatient `true` if the call waits in any case.
   */
  async judge(call: RefusedMethod, isPatient: boolean): Promise<string | null> {
    const isHopeless = !isPatient && !this.#isDeploying &&
      await this.#allLack(call) && !this.#isDeploying;
    const { lacks, remedy } = this.#describe(call);
    if (isHopeless) {
      return `${lacks}, and no other running server can run the call; ${remedy}`;
    }
    const { scope, title } = this.#context;
    if (!scope.signal.aborted) {
      warnEvery(
        scope,
        WARN_INTERVAL,
        `missing ${call.method}`,
        `calls of ${call.method}() of ${title} wait for a deploy to replace their owner: ${lacks}; ${remedy}`,
      );
    }
    return null;
  }

  get #servers(): string[] {
    return (this.#context.table.current?.hosts ?? []).map(nodeOf);
  }

  /** `true` if a server has just left, perhaps before this node started. */
  get #isDeploying(): boolean {
    const { scope } = this.#context;
    const isAnyAway = this.#servers.some((id) => isAway(scope, id));
    const since = Math.max(this.#leftAt, isAnyAway ? this.#started : -Infinity);
    return scope.clock.now() - since < REPLACEMENT;
  }

  async #allLack({ method, owner }: RefusedMethod): Promise<boolean> {
    const { id, members } = this.#context.scope;
    if (this.#servers.includes(id)) return false;
    const others = this.#servers
      .filter((node) => node !== owner && members.has(node));
    const answers = await Promise.all(
      others.map((node) => this.#lacks(node, method)),
    );
    // A server may have joined meanwhile.
    return answers.every(Boolean) &&
      this.#servers.every((node) =>
        node === owner || others.includes(node) || !members.has(node)
      );
  }

  #lacks(node: string, method: string): Promise<boolean> {
    const name = JSON.stringify([node, method]);
    const known = this.#findings.get(name);
    if (known) return known;
    const finding = this.#ask(node, method).catch(() => false);
    this.#findings.set(name, finding);
    const { clock, signal } = this.#context.scope;
    finding.then(() => pause(clock, FRESH, signal))
      .then(() => this.#findings.delete(name));
    return finding;
  }

  async #ask(node: string, method: string): Promise<boolean> {
    const { scope } = this.#context;
    const reports: unknown = await serviceOf(scope).scope
      .request(node, "features", undefined, { timeout: TIMEOUT });
    return Array.isArray(reports) &&
      reports.filter(isFeatureReport).some(({ name, methods }) =>
        name === scope.name && methods?.includes(method) === false
      );
  }

  #describe(
    { owner, method }: RefusedMethod,
  ): { readonly lacks: string; readonly remedy: string } {
    if (
      this.#context.isOwnClass || method === DELIVER || method === DELIVERED
    ) {
      return {
        lacks: `node "${owner}" runs a version of devts without this method`,
        remedy: "upgrade devts on all servers first",
      };
    }
    return {
      lacks: `the class of node "${owner}" has no such method`,
      remedy:
        "deploy the method to all servers that own keys, and its calls afterwards, or give the two classes different names in node.use()",
    };
  }
}
