/** @jsxImportSource preact */
/** The buttons of actions, and the dialog that asks before one is performed. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import {
  ACTIONS,
  type ActionText,
  parametersOf,
} from "../../../admin/actions.ts";
import {
  ask,
  messageOf,
  type Proposal,
  StatusError,
  useSession,
} from "./session.ts";

/** Shows nothing unless the server allows actions. */
export function Action(
  { label, ...proposal }: Proposal & { label?: string },
): VNode | null {
  const { cluster, propose } = useSession();
  if (!cluster.canRetry) return null;
  return (
    <button type="button" onClick={() => propose(proposal)}>
      {label ?? ACTIONS[proposal.action].label}
    </button>
  );
}

/** A sentence about an action, and the state that gives it its colour. */
export interface Outcome {
  readonly text: string;
  readonly state: "done" | "failed";
}

/** The user may close the dialog while its action runs. `onOutcome` is then called after `onClose`. */
export function Confirmation(
  { proposal, onClose, onOutcome }: {
    proposal: Proposal;
    onClose: () => void;
    onOutcome: (outcome: Outcome) => void;
  },
): VNode {
  const { action, args, suggested = [], note } = proposal;
  const { label, about, isFinal }: ActionText = ACTIONS[action];
  const parameters = parametersOf(action);
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState("");
  const [isForced, setForced] = useState(false);
  useLayoutEffect(() => dialog.current?.showModal(), []);

  async function submit(event: Event): Promise<void> {
    event.preventDefault();
    const typed = Array.from(
      dialog.current?.querySelectorAll("input") ?? [],
      ({ value }) => value,
    );
    setBusy(true);
    setError("");
    try {
      const text = await perform(
        { action, args: [...args, ...typed] },
        isForced,
      );
      dialog.current?.close();
      onOutcome({ text, state: "done" });
    } catch (error) {
      const text = messageOf(error);
      if (!dialog.current?.open) return onOutcome({ text, state: "failed" });
      setError(text);
      setForced(error instanceof StatusError && error.status === 428);
      setBusy(false);
    }
  }

  return (
    <dialog
      ref={dialog}
      aria-labelledby="question"
      onClose={onClose}
    >
      <form onSubmit={submit}>
        <h2 id="question">{label}?</h2>
        <p>
          This {about}. {note} <b>{isFinal && "It cannot be undone."}</b>
        </p>
        <dl>
          {args.map((value, at) => (
            <div key={at}>
              <dt>{parameters[at]?.name}</dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
        {parameters.slice(args.length).map(({ name, isOptional }, at) => (
          <label key={name}>
            {name === "data" ? "data, as JSON" : name}
            <input
              required={!isOptional}
              defaultValue={suggested[at]}
              autocapitalize="off"
            />
          </label>
        ))}
        {isBusy && (
          <p role="status">
            The action is running. It continues if you close this dialog.
          </p>
        )}
        {error && <p class="bad" role="alert">{error}</p>}
        <p class="actions">
          <button
            type="button"
            onClick={() => dialog.current?.close()}
          >
            {isBusy ? "Close" : "Back"}
          </button>
          <button
            type="submit"
            disabled={isBusy}
            class={isFinal || isForced ? "is-failed" : "is-running"}
            // The second half of a double click must not accept a warning.
            onClick={(event) =>
              isForced && event.detail > 1 && event.preventDefault()}
          >
            {isForced ? `${label} anyway` : label}
          </button>
        </p>
      </form>
    </dialog>
  );
}

async function perform(proposal: Proposal, isForced: boolean): Promise<string> {
  try {
    return await ask("ui.action", {
      method: "POST",
      headers: { "x-devts": "action" },
      body: JSON.stringify({ ...proposal, isForced }),
    });
  } catch (error) {
    // Behind a proxy that hides the host, the server cannot check the origin. Retries have always worked there.
    const route = error instanceof StatusError && error.status === 403 &&
      retryRoute(proposal, isForced);
    if (!route) throw error;
    await ask(route, { method: "POST", headers: { "x-devts": "retry" } });
    return "Retried.";
  }
}

function retryRoute(
  { action, args }: Proposal,
  isForced: boolean,
): string | false {
  const [name, id, position] = args.map(encodeURIComponent);
  if (action === "jobs retry") return `retry/${name}/${id}`;
  if (action === "workflows retry") {
    return `retry-run?workflow=${name}&id=${id}&check=${!isForced}`;
  }
  return action === "topics retry" && position === "all" &&
    `retry-messages?topic=${name}&consumer=${id}`;
}
