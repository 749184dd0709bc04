/** @jsxImportSource preact */
/** The results of the search box. */
import type { VNode } from "preact";
import type { Route } from "../model/routes.ts";
import { MATCH_COLUMNS } from "../parts/feature.tsx";
import { Card, List } from "../parts/layout.tsx";
import { useAnswer, useSession } from "../parts/session.ts";

export function SearchPage({ route }: { route: Route }): VNode {
  const found = useAnswer("ui.matches", route);
  const features = useSession().features.filter(({ name }) =>
    name.includes(route.filter)
  );
  return (
    <>
      <h1>Results for “{route.filter}”</h1>
      {features.length > 0 && (
        <Card title="Features">
          <span class="labels">
            {features.map(({ name, href }) => (
              <a key={name} href={href}>{name}</a>
            ))}
          </span>
        </Card>
      )}
      <section id="matches">
        <List
          route={route}
          of={found}
          columns={MATCH_COLUMNS}
          empty="No object, run or job was found. Enter a whole key or id, the value of a label, or name=value."
        />
      </section>
    </>
  );
}
