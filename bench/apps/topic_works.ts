/** The workloads of `bench:apps` that publish to a topic, or insert into a table. */
import {
  CALLERS,
  checkWrites,
  meanOfMedians,
  shareOf,
  timed,
} from "./servers.ts";
import type { Work } from "./work.ts";

/** Many publishers, and a lone one. */
export const TOPIC_WORKS: readonly Work[] = [{
  name: "topic",
  title: "message, 64 publishers",
  figure: "CPU",
  groups: ["postgres"],
  warmUp: 30_000,
  prepare({ servers }, stack) {
    stack.defer(() => checkWrites(servers));
    return Promise.resolve((count) =>
      timed(() =>
        Promise.all(
          servers.map((server, i) =>
            server.ask("publish", {
              count: shareOf(count, i, servers),
              callers: shareOf(CALLERS, i, servers),
            })
          ),
        )
      )
    );
  },
}, {
  name: "topic-latency",
  title: "message, one publisher",
  figure: "latency",
  groups: ["postgres"],
  warmUp: 360,
  pace: 300,
  prepare({ servers }, stack) {
    stack.defer(() => checkWrites(servers));
    return Promise.resolve((count) =>
      meanOfMedians(servers, "time", {
        count: Math.ceil(count / servers.length),
        callers: 1,
      })
    );
  },
}];
