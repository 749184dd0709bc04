/** Turns `publish(workflow, …)` into a durable call of a run. */
import { internalsOf, propertiesOf, warnOfUnknown } from "@devts/node/internal";
import {
  type Addressee,
  addressOf,
  callItem,
  type Item,
} from "@devts/node/objects/internal";
import { checkText, hasTransaction } from "../../work/attempts/checks.ts";
import { FEATURE, RUN } from "../rows.ts";
import type { WorkflowContext } from "../run/context.ts";
import type { Runner } from "../run/runner.ts";

const PUBLISH_OPTIONS = { id: true, message: true };

/** Returns the address of a run, for outboxes. */
export function addressOfRun(workflow: string, id: string): string {
  return addressOf(`${workflow}/${FEATURE}`, RUN + id);
}

/** Returns the addressee of a workflow. */
export function addresseeOf(
  { scope, payloads }: Pick<WorkflowContext, "scope" | "payloads">,
): Addressee {
  function itemOf<M extends "start" | "sendOrThrow">(
    what: string,
    id: unknown,
    method: M,
    ...args: Parameters<Runner[M]>
  ): Item {
    checkText(`${what}the id of the run`, id, 1);
    const address = addressOfRun(scope.name, String(id));
    return callItem(scope, what, address, method, args);
  }
  return {
    item(what, [data, options = {}]) {
      if (hasTransaction(what, options)) {
        throw new TypeError(`${what}its commit is the transaction`);
      }
      warnOfUnknown(scope.logger, options, PUBLISH_OPTIONS);
      const { id, message } = propertiesOf(options);
      const bytes = payloads.encode(data, `${what}the data`);
      if (message === undefined) {
        const nonce = crypto.randomUUID();
        const trace = internalsOf(scope).node.tracer?.inject();
        return itemOf(what, id ?? nonce, "start", bytes, { nonce, trace });
      }
      checkText(`${what}the name of the message`, message, 1);
      return itemOf(what, id, "sendOrThrow", String(message), bytes);
    },
  };
}
