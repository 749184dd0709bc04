/** Implements `define.workflow`. */
import { LIMITS, OPTIONS, rulesOf } from "../../workflows/options.ts";
import type { Step } from "../../workflows/types.ts";
import { workflowWith } from "../../workflows/workflow.ts";
import { withContext } from "../context.ts";
import {
  checkCode,
  checkDefinition,
  definitionOf,
  type MethodCall,
  type Mount,
  type Send,
} from "../definition.ts";
import { Translator } from "../translator.ts";
import type { DefineWorkflow, StepWork } from "./types.ts";

export const defineWorkflow: DefineWorkflow<unknown>["workflow"] = (
  name,
  run,
  options = {},
) => {
  checkDefinition(name, options, OPTIONS);
  checkCode(name, run, "its function");
  const rules = rulesOf(options, LIMITS);
  return definitionOf({
    name,
    use: (mount) =>
      mount.use(
        name,
        workflowWith(
          (step, input) => {
            const shielded = stepOf(mount, step.shielded);
            return run({ ...stepOf(mount, step), shielded } as never, input);
          },
          options,
          rules,
        ),
      ),
    data: ["publish", "step.call"],
    at: { publish: sendToRun },
  });
};

/** Translates `publish(workflow.at(id)).send(name, data)`. */
export const sendToRun: MethodCall<unknown> = (
  { handle, key, method, args: [message, data] },
  send,
) => {
  if (method === "send" && typeof message === "string") {
    return send(handle, data, { id: key, message });
  }
  throw new TypeError(
    "Cannot publish to a run: write publish(workflow.at(id)).send(name, data)",
  );
};

function stepOf(mount: Mount, step: Step["shielded"]): object {
  const translator = new Translator(mount);
  return {
    ...step,
    do(name: string, second: object, third?: object): unknown {
      const work = (third ?? second) as StepWork<unknown, unknown>;
      return step.do(
        name,
        third ? second : {},
        (context) => withContext(mount, context, work),
      );
    },
    call: (name: string, ...args: unknown[]) =>
      translator.send(
        "step.call",
        args,
        (...all) => (step.call as Send)(name, ...all),
      ),
  };
}
