/** @jsxImportSource preact */
/** The first screen: the problems of the application, and then its features. */
import type { VNode } from "preact";
import type { FeatureLine } from "../model/features.ts";
import { capitalized } from "../model/format.ts";
import { type Kind, KINDS } from "../model/routes.ts";
import { Figure } from "../parts/feature.tsx";
import { Backlogs, Problems } from "../parts/problems.tsx";
import { useSession } from "../parts/session.ts";
import { Badge } from "../parts/text.tsx";
import { Card } from "../parts/layout.tsx";
import { NodesPage } from "./nodes.tsx";

/** What the figure "done" counts. */
const DONE: Partial<Record<Kind, string>> = {
  workflows: "Runs that the present servers have finished",
  queues: "Finished jobs that are still stored",
};

export function Overview(): VNode {
  const { outages, others, backlogs, features, isChecking } = useSession();
  return (
    <>
      {outages.length + others.length + backlogs.length === 0 && (
        <div
          id="problems"
          class={`notice is-${isChecking ? "running" : "done"}`}
        >
          <b>{isChecking ? "Checking for problems…" : "No problems."}</b>
        </div>
      )}
      {others.length > 0 && (
        <Card title="Problems" note={isChecking ? "checking for more…" : ""}>
          <Problems id="problems" problems={others} />
        </Card>
      )}
      <Backlogs backlogs={backlogs} />
      <div class="columns features">
        {KINDS.map((kind) => (
          <Features
            key={kind}
            kind={kind}
            features={features.filter((one) => one.kind === kind)}
          />
        ))}
      </div>
      {features.length === 0 && <NodesPage />}
    </>
  );
}

function Features(
  { kind, features }: { kind: Kind; features: readonly FeatureLine[] },
): VNode | null {
  if (!features[0]) return null;
  const heads = Object.keys(features[0].figures);
  return (
    <section id={kind}>
      <table>
        <thead>
          <tr>
            <th>
              <h2>{capitalized(kind)}</h2>
            </th>
            {heads.map((head) => (
              <th
                key={head}
                class="number"
                title={head.startsWith("done") ? DONE[kind] : undefined}
              >
                {head}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {features.map((one) => (
            <tr key={one.name}>
              <td>
                <a href={one.href}>{one.name}</a>{" "}
                {one.note && <Badge state={one.note} />}
              </td>
              {heads.map((head) => (
                <td key={head} class="number">
                  <Figure feature={one} head={head} />
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
