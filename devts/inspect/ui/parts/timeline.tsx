/** @jsxImportSource preact */
/** The steps of a run on a time axis, each with its result or its error. */
import type { VNode } from "preact";
import type { StepView } from "../../../workflows/admin/run_view.ts";
import type { RunStory } from "../../data/runs.ts";
import { hrefOf } from "../model/routes.ts";
import { duration, type Stretch, timeScale } from "../model/time_scale.ts";
import { Brief, Sentence } from "./text.tsx";

/** Narrowest part of the axis that gets a label. */
const MIN_LABELLED = 0.12;
const PAGES = { job: "queues", run: "workflows", method: "objects" } as const;

export function Timeline({ run }: { run: RunStory }): VNode {
  if (run.steps.length === 0) return <p class="soft">No step has begun.</p>;
  const { stretches, placeOf } = timeScale([
    run.started,
    ...run.steps.flatMap((step) => [step.started, endOf(run, step)]),
  ]);
  const folds = stretches.filter(({ isFolded }) => isFolded);
  return (
    <ol class="timeline">
      <li class="axis" aria-hidden="true">
        <span />
        <span class="track">
          {joined(stretches).map((part) => (
            <i
              key={part.from}
              class={part.isFolded ? "fold" : "span"}
              style={placed(part)}
              title={duration(part.length) +
                (part.isFolded ? ", not to scale" : "")}
            >
              {part.width >= MIN_LABELLED && duration(part.length)}
            </i>
          ))}
        </span>
      </li>
      {run.steps.map((step) => {
        const { name, kind, state, started, child, result, error } = step;
        const left = placeOf(started);
        const width = placeOf(endOf(run, step)) - left;
        return (
          <li key={`${kind} ${name}`}>
            <span>
              <b>{name}</b> <small>{kind !== "do" && kind}</small>
            </span>
            <span class="track">
              {folds.map((fold) => (
                <i key={fold.from} class="fold" style={placed(fold)} />
              ))}
              <i
                class={`bar is-${lookOf(step)}`}
                style={placed({ left, width })}
                title={`Began ${new Date(started).toLocaleString()}`}
              />
            </span>
            <div>
              {child && (
                <a
                  class="child"
                  href={hrefOf(PAGES[child.kind], child.name, child.id)}
                >
                  {child.kind === "method"
                    ? `${child.method}() of ${child.name} / ${child.id}`
                    : `${child.kind} of ${child.name}`}
                </a>
              )}
              <span class={state === "failed" ? "bad" : "soft"}>
                <Sentence parts={[noteOf(run, step)]} />
              </span>
              {!step.isTimedOut && <Brief text={result} />}
              {error && (error.stack || state !== "failed") && (
                <details>
                  <summary class="soft">Last error</summary>
                  <pre>{error.stack || error.message}</pre>
                </details>
              )}
            </div>
          </li>
        );
      })}
    </ol>
  );
}

function endOf(run: RunStory, { ended }: StepView): number {
  return ended ?? run.ended ?? run.now;
}

function placed(
  { left, width }: Pick<Stretch, "left" | "width">,
): Record<string, string> {
  return { left: `${100 * left}%`, width: `${100 * width}%` };
}

function lookOf({ kind, state }: StepView): string {
  if (kind === "do") return state === "waiting" ? "retried" : state;
  return state === "done" && kind !== "call" ? "waited" : state;
}

/** Returns the folds, and one stretch for all that lies between two. */
function joined(stretches: readonly Stretch[]): Stretch[] {
  const parts: Stretch[] = [];
  for (const next of stretches) {
    const last = parts.at(-1);
    if (!last || last.isFolded || next.isFolded) parts.push(next);
    else {
      const length = last.length + next.length;
      parts.splice(-1, 1, {
        ...last,
        length,
        width: last.width + next.width,
      });
    }
  }
  return parts;
}

function noteOf(run: RunStory, step: StepView): string {
  const { kind, state, attempts, due, error, isTimedOut } = step;
  const time = duration(endOf(run, step) - step.started);
  const left = due === null
    ? ""
    : due >= run.now
    ? `in ${duration(due - run.now)}`
    : `${duration(run.now - due)} ago`;
  if (step.isRefused) return "refused by the cancel, as it is not shielded";
  if (state === "cancelled") return `cancelled after ${time}`;
  if (kind === "patched") return "took the new branch";
  if (kind === "sleep") return left ? `ends ${left}` : time;
  if (kind === "waitFor") {
    if (state === "waiting") {
      return left ? `times out ${left}` : `waits for ${time}`;
    }
    return `${isTimedOut ? "timed out" : "received"} after ${time}`;
  }
  if (kind === "call" && state === "waiting") {
    return left ? `times out ${left}` : `waits for ${time}`;
  }
  const why = error ? `: ${error.message}` : "";
  const tries = attempts > 1 ? `${attempts} attempts` : "";
  if (state === "failed") return `failed${tries && ` after ${tries}`}${why}`;
  if (state === "done") return tries ? `${time}, ${tries}` : time;
  if (state === "running") {
    return `${tries ? `attempt ${attempts}, ` : ""}runs for ${time}`;
  }
  return left ? `attempt ${attempts + 1} ${left}${why}` : "interrupted";
}
