import type { ClusterView } from "../cluster.ts";
import type { PageElements, PageNode } from "./elements.ts";
import type { Problem } from "./problems.ts";
import type { QueueView } from "../../admin/queues.ts";

/**
 * Returns the function that shows queues and failed jobs, and returns the problems with them.
 *
 * @param retry Retries a failed job. Rejects with the reason if that fails.
 */
export function pageQueues(
  { find, make, counted, named, rounded, table, time }: PageElements,
  now: () => number,
  retry: (queue: string, job: string) => Promise<unknown>,
): (cluster: ClusterView) => Problem[] {
  /** Number of finished jobs of each queue at the last view. */
  const before = new Map<
    string,
    { readonly ended: number; readonly at: number }
  >();
  /** The failed jobs that are shown. While they stay the same, so do their buttons and selected text. */
  let shown = "";

  function rateOf(name: string, ended: number): string {
    const last = before.get(name);
    const at = now();
    before.set(name, { ended, at });
    if (last === undefined) return "–";
    return rounded(Math.max(0, ended - last.ended) / ((at - last.at) / 1_000));
  }

  function rowOf({ name, counts, stats, outbox }: QueueView): PageNode[] {
    const note = counts === null
      ? outbox?.isOrphaned ? " no server" : " no answer"
      : stats?.paused
      ? " paused"
      : "";
    const title = make(
      "span",
      "",
      make("b", "name", name),
      make("small", "", note),
    );
    if (counts === null) return [title, "–", "–", "–", "–", "–", "–"];
    const { waiting = 0, running = 0, failed = 0, ended = 0 } = counts;
    const ready = waiting - (stats?.delayed ?? 0);
    return [
      title,
      rounded(Math.max(0, ready)),
      stats && ready > 0 ? time(stats.oldestWait) : "–",
      stats ? rounded(stats.delayed) : "–",
      rounded(running),
      rounded(failed),
      rateOf(name, ended),
    ];
  }

  function showFailed(queues: readonly QueueView[], canRetry: boolean): void {
    const rows = queues.flatMap(({ name, failed }) =>
      failed.map(({ id, error }) => {
        const button = make("button", "", "Retry");
        button.hidden = !canRetry;
        button.onclick = () =>
          retry(name, id).then(
            () => {
              button.textContent = "Retried";
              // It may fail again before the next view.
              shown = "";
            },
            (error) => button.textContent = error.message,
          );
        const [message = ""] = error.split("\n");
        const reason = make("span", "", ...named(message));
        reason.title = error;
        return [make("b", "name", name), make("span", "", id), reason, button];
      })
    );
    table("failed", ["queue", "failed job", "error", ""], rows, "");
  }

  function outboxProblemsOf({ outbox }: QueueView): Problem[] {
    const text = outbox?.problem?.replace(/^t/, "T");
    return text ? [{ isSevere: true, symptom: "delay", parts: [text] }] : [];
  }

  function problemsOf({ name, counts, failed, outbox }: QueueView): Problem[] {
    if (outbox?.isOrphaned) return [];
    const queue = ["The queue ", make("b", "name", name)];
    if (counts === null) {
      return [{
        isSevere: true,
        symptom: "unavailable",
        parts: [...queue, " does not answer"],
      }];
    }
    const { failed: count = 0 } = counts;
    if (count === 0) return [];
    const more = count > failed.length
      ? `; ${failed.length} are below, and "devts jobs list ${name} failed" has all`
      : "";
    const text = ` has ${counted(count, "failed job")}${more}`;
    return [{ isSevere: false, parts: [...queue, text] }];
  }

  return ({ queues = [], canRetry = false }) => {
    find("queues-section").hidden = queues.length === 0;
    const hasOutbox = queues.some(({ outbox }) => outbox);
    table(
      "queues",
      ["queue", "ready", "oldest", "delayed", "running", "failed", "jobs/s"]
        .concat(hasOutbox ? "outbox" : []),
      queues.map((queue) =>
        rowOf(queue).concat(hasOutbox ? rounded(queue.outbox?.count ?? 0) : [])
      ),
      "",
    );
    const failed = JSON.stringify(
      queues.map(({ name, failed }) => [name, failed]),
    );
    if (failed !== shown) showFailed(queues, canRetry);
    shown = failed;
    return [...queues.flatMap(outboxProblemsOf), ...queues.flatMap(problemsOf)];
  };
}
