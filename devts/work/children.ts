/** How a step of a workflow starts, cancels and asks for the job or the run that it awaits. Each request is a durable call. */
import type { CallAnswer, ReplyTo } from "@devts/node/objects/internal";
import type { StoredResult } from "./attempts/results.ts";
import type { RunError } from "./attempts/stored_errors.ts";

/** The method of a queue or a run that takes a request. */
export const CHILD = "devts: child";

/** `start` also retries a child that has failed. `ask` is answered only if the child has ended, or is missing. */
export type ChildRequest<Start> =
  & {
    /** The id of the step. A job has the same. */
    readonly id: string;
    readonly replyTo: ReplyTo;
  }
  & (
    | {
      readonly op: "start";
      readonly start: Start;
      readonly round?: string | undefined;
      /** The id of the step before any restart of its run, or of an ancestor. Without one, it is missing. */
      readonly line?: string | undefined;
    }
    | { readonly op: "ask" | "cancel" }
  );

/** How a method, a job or a run has ended. */
export type ChildAnswer =
  | CallAnswer
  | { readonly kind: "done"; readonly value: StoredResult }
  | { readonly kind: "failed"; readonly error: RunError }
  | { readonly kind: "cancelled" }
  /** It has not started, and the step must try again. In its outbox, the start would hold up all cancels. */
  | { readonly kind: "busy"; readonly why: string };
