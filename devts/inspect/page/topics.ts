import type { ConsumerStats } from "../../topics/types.ts";
import type { ClusterView } from "../cluster.ts";
import type { PageElements, PageNode } from "./elements.ts";
import type { Problem } from "./problems.ts";
import type { TopicView } from "../../admin/topics.ts";

/**
 * Returns the function that shows topics and consumers, and returns the problems with them.
 *
 * @param retry Retries the dead letters of a consumer. Rejects with the reason if that fails.
 */
export function pageTopics(
  { find, make, counted, named, rounded, size, table, time }: PageElements,
  now: () => number,
  retry: (topic: string, consumer: string) => Promise<unknown>,
): (cluster: ClusterView) => Problem[] {
  /** Age of its oldest message from which a consumer is a problem, in ms. */
  const LATE = 600_000;
  /** The end of each topic at the last view. */
  const before = new Map<
    string,
    { readonly end: number; readonly at: number }
  >();
  /** The consumers with dead letters that are shown. While they stay the same, so do their buttons. */
  let shown = "";

  function rateOf(name: string, end: number): string {
    const last = before.get(name);
    const at = now();
    before.set(name, { end, at });
    if (last === undefined) return "–";
    return rounded(Math.max(0, end - last.end) / ((at - last.at) / 1_000));
  }

  function topicRow({ name, hasServer, stats }: TopicView): PageNode[] {
    const note = make(
      "small",
      "",
      !hasServer ? " no server" : stats ? "" : " no answer",
    );
    const title = make("span", "", make("b", "name", name), note);
    if (!stats) return [title, "–", "–", "–", "–"];
    const { start, end, bytes, maxAge, maxBytes } = stats;
    return [
      title,
      rounded(end - start),
      `${size(bytes)} of ${size(maxBytes)}`,
      Number.isFinite(maxAge) ? time(maxAge) : "–",
      rateOf(name, end),
    ];
  }

  function consumerRow(topic: string, one: ConsumerStats): PageNode[] {
    const [message = ""] = one.error.split("\n");
    const error = make("span", "", ...named(message));
    error.title = one.error;
    return [
      make(
        "span",
        "",
        make("b", "name", one.name),
        make("small", "", ` of ${topic}`),
      ),
      rounded(one.lag),
      one.lag > 0 ? time(one.oldestWait) : "–",
      rounded(one.retrying),
      rounded(one.failed),
      error,
    ];
  }

  function retryButton(
    topic: string,
    { name, failed }: ConsumerStats,
  ): PageNode {
    const text = `Retry ${
      counted(failed, "dead letter")
    } of ${name} (${topic})`;
    const button = make("button", "", text);
    button.onclick = () =>
      retry(topic, name).then(
        () => {
          button.textContent = "Retried";
          // They may fail again before the next view.
          shown = "";
        },
        (error) => button.textContent = error.message,
      );
    return button;
  }

  function problemsOf(
    { name, hasServer, stats, outboxProblem }: TopicView,
  ): Problem[] {
    const topic = make("b", "name", name);
    if (hasServer && !stats) {
      return [{
        isSevere: true,
        symptom: "unavailable",
        parts: ["The topic ", topic, " does not answer"],
      }];
    }
    const problems: Problem[] = outboxProblem
      ? [{
        isSevere: true,
        symptom: "delay",
        parts: [outboxProblem.replace(/^t/, "T")],
      }]
      : [];
    if (!stats) return problems;
    for (const one of stats.consumers) {
      const add = (isSevere: boolean, text: string): unknown =>
        problems.push({
          isSevere,
          parts: [
            ...["The consumer ", make("b", "name", one.name)],
            ...[" of ", make("b", "name", name), text],
          ],
        });
      const share = Math.floor(100 * one.bytes / stats.maxBytes);
      const advice = one.error ? "" : "; start or add workers, or remove it";
      if (share >= 50) {
        add(
          true,
          ` needs ${share} % of maxBytes, and publishing fails at 100 %${advice}`,
        );
      } else if (one.oldestWait >= LATE) {
        add(false, ` is ${time(one.oldestWait)} behind${advice}`);
      }
      if (one.failed > 0) {
        const command = `devts topics failed ${name} ${one.name}`;
        add(
          false,
          ` has ${
            counted(one.failed, "dead letter")
          }, which "${command}" shows`,
        );
      }
    }
    return problems;
  }

  return ({ topics = [], canRetry = false }) => {
    find("topics-section").hidden = topics.length === 0;
    const heads = ["topic", "messages", "size", "kept for", "messages/s"];
    table("topics", heads, topics.map(topicRow), "");
    const consumers = topics.flatMap(({ name, stats }) =>
      (stats?.consumers ?? []).map((one) => [name, one] as const)
    );
    table(
      "consumers",
      ["consumer", "lag", "oldest", "retrying", "dead letters", "last error"],
      consumers.map((pair) => consumerRow(...pair)),
      "",
    );
    const dead = consumers.filter(([, { failed }]) => canRetry && failed > 0);
    const counts = JSON.stringify(
      dead.map(([topic, { name, failed }]) => [topic, name, failed]),
    );
    if (counts !== shown) {
      find("dead-letters").replaceChildren(
        ...dead.map((pair) => retryButton(...pair)),
      );
    }
    shown = counts;
    return topics.flatMap(problemsOf);
  };
}
