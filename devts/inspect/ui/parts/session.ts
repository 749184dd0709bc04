/** Connects the pages to the server. */
import { createContext } from "preact";
import { useContext, useLayoutEffect, useState } from "preact/hooks";
import type { ActionName } from "../../../admin/actions.ts";
import type { Answers } from "../../feature_routes.ts";
import type { FeatureLine } from "../model/features.ts";
import type { Status } from "../model/monitor.ts";

/** Shortest pause between two requests for the same item, in ms. */
const PAUSE = 1_500;

/** The address of the dashboard, without the name and the password that `fetch` would refuse. */
export const BASE: string = location.origin +
  location.pathname.replace(/\/?$/, "/");

/** An action that the user has yet to confirm. The dialog asks for the arguments after `args`. */
export interface Proposal {
  readonly action: ActionName;
  readonly args: readonly string[];
  /** The initial values of those. */
  readonly suggested?: readonly string[];
  /** A further sentence for the dialog. */
  readonly note?: string;
}

export interface Session extends Status {
  /** Number of actions so far. Each one reloads the data. */
  readonly changes: number;
  propose(proposal: Proposal): void;
}

export const SessionContext = createContext<Session | null>(null);

export function useSession(): Session {
  const session = useContext(SessionContext);
  if (!session) throw new Error("The cluster has not answered yet");
  return session;
}

/** The server has answered with an error. */
export class StatusError extends Error {
  constructor(readonly status: number, body: string) {
    // A proxy answers with a document.
    super(
      body !== "" && !body.includes("</") ? body.trim() : `status ${status}`,
    );
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Returns the body of the response to a request. */
export async function ask(route: string, init?: RequestInit): Promise<string> {
  const response = await fetch(BASE + route, init);
  const text = await response.text();
  if (response.ok) return text;
  throw new StatusError(response.status, text);
}

/** The last answer of a route, and the error of the last request. Both are missing while it loads. */
export interface Loading<T> {
  readonly data?: T | undefined;
  readonly error?: string;
  reload(): void;
}

/** Reads a route. With `isLive`, it does so again and again. Lists are not live, so that no row moves under the pointer. */
export function useAnswer<R extends keyof Answers>(
  route: R,
  query: object,
  isLive = false,
): Loading<Answers[R]> {
  const { changes } = useSession();
  const url = `${route}?${new URLSearchParams(
    Object.entries(query).filter(([, value]) => value),
  )}`;
  const [last, setLast] = useState<
    { url: string; data?: Answers[R]; error?: string }
  >({ url });
  const [reloads, setReloads] = useState(0);
  useLayoutEffect(() => {
    const abort = new AbortController();
    const { signal } = abort;
    async function load(): Promise<void> {
      const begin = performance.now();
      try {
        // The server is of the same release as this page.
        setLast({ url, data: JSON.parse(await ask(url, { signal })) });
      } catch (error) {
        if (signal.aborted) return;
        const isGone = error instanceof StatusError && error.status === 404;
        setLast((old) => ({
          ...old.url === url && !isGone && old,
          url,
          error: messageOf(error),
        }));
      }
      // An expensive item, such as a long history, is read less often.
      if (isLive) {
        setTimeout(repeat, Math.max(PAUSE, 5 * (performance.now() - begin)));
      }
    }
    function repeat(): void {
      if (signal.aborted) return;
      if (document.hidden) setTimeout(repeat, PAUSE);
      else load();
    }
    load();
    return () => abort.abort();
  }, [url, changes, reloads]);
  return { ...last.url === url && last, reload: () => setReloads(reloads + 1) };
}

/** Returns the first of some states in which a feature had items when its page opened. */
export function useFirstState(
  { figures }: FeatureLine,
  states: readonly string[],
): string | undefined {
  return useState(states.find((state) => figures[state]))[0];
}
