import { noteOf } from "../../admin/columns.ts";
import type { ConsumerStats } from "../../topics/types.ts";
import type { ClusterView } from "../cluster.ts";
import type { PageElements, PageNode } from "./elements.ts";
import { outboxProblems, type PageFeatures } from "./features.ts";
import type { Problem } from "./problems.ts";
import type { TopicView } from "../../admin/topics.ts";

/** Returns the function that shows topics and consumers, and returns the problems with them. */
export function pageTopics(
  { find, make, counted, size, time }: PageElements,
  features: PageFeatures,
): (cluster: ClusterView) => Problem[] {
  /** Age of its oldest message from which a consumer is a problem, in ms. */
  const LATE = 600_000;
  /** The consumers with dead letters that are shown. While they stay the same, so do their buttons. */
  let shown = "";

  function retryButton(
    { topic, name, failed }: ConsumerStats & { readonly topic: string },
  ): PageNode {
    return features.retryButton(
      `Retry ${counted(failed, "dead letter")} of ${name} (${topic})`,
      () => `retry-messages?${new URLSearchParams({ topic, consumer: name })}`,
      (button) => {
        button.textContent = "Retried";
        // They may fail again before the next view.
        shown = "";
      },
    );
  }

  function problemsOf(
    { name, hasServer, stats, outboxProblem }: TopicView,
  ): Problem[] {
    if (hasServer && !stats) return [features.noAnswer("topic", name)];
    const problems = outboxProblems(outboxProblem);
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
    features.table("topics", topics, {
      topic: ({ name, hasServer, stats }) =>
        features.title(name, noteOf(hasServer, stats)),
      messages: ({ stats }) => stats && stats.end - stats.start,
      size: ({ stats }) =>
        stats && `${size(stats.bytes)} of ${size(stats.maxBytes)}`,
      "kept for": ({ stats }) =>
        stats && Number.isFinite(stats.maxAge) ? time(stats.maxAge) : null,
      "messages/s": ({ name, stats }) =>
        stats && features.rate(`topic ${name}`, stats.end),
    });
    const consumers = topics.flatMap(({ name: topic, stats }) =>
      (stats?.consumers ?? []).map((one) => ({ ...one, topic }))
    );
    features.table("consumers", consumers, {
      consumer: (one) => features.title(one.name, `of ${one.topic}`),
      lag: (one) => one.lag,
      oldest: (one) => one.lag > 0 ? time(one.oldestWait) : null,
      retrying: (one) => one.retrying,
      "dead letters": (one) => one.failed,
      "last error": (one) => features.error(one.error),
    });
    const dead = consumers.filter(({ failed }) => canRetry && failed > 0);
    const counts = JSON.stringify(
      dead.map(({ topic, name, failed }) => [topic, name, failed]),
    );
    if (counts !== shown) {
      find("dead-letters").replaceChildren(...dead.map(retryButton));
    }
    shown = counts;
    return topics.flatMap(problemsOf);
  };
}
