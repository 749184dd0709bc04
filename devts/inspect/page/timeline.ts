import type { RunView, StepView } from "../../workflows/admin/run_view.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements, PageNode } from "./elements.ts";
import { duration, type Stretch, timeScale } from "./time_scale.ts";

/** Narrowest part of the axis that gets a label. */
const MIN_LABELLED = 0.07;

/** Returns the lines of the timeline of a run: the axis, and one for each step. `open` shows another run. */
export function timelineOf(
  { make, named }: PageElements,
  run: RunView,
  open: (workflow: string, id: string) => void,
): PageElement[] {
  const endOf = ({ ended }: StepView): number => ended ?? run.ended ?? run.now;
  const { stretches, placeOf } = timeScale([
    run.started,
    ...run.steps.flatMap((step) => [step.started, endOf(step)]),
  ]);
  const folds = stretches.filter(({ isFolded }) => isFolded);

  function placed(
    className: string,
    { left, width }: Pick<Stretch, "left" | "width">,
    text = "",
  ): PageElement {
    const element = make("i", className, text);
    element.style.left = `${100 * left}%`;
    element.style.width = `${100 * width}%`;
    return element;
  }

  /** Returns the labels of the folds, and of the parts between them. */
  function labels(): PageElement[] {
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
    return parts.map((part) => {
      const text = duration(part.length);
      const label = placed(
        part.isFolded ? "fold" : "span",
        part,
        part.width < MIN_LABELLED ? "" : text,
      );
      label.title = part.isFolded ? `${text}, not to scale` : text;
      return label;
    });
  }

  function lineOf(step: StepView): PageElement {
    const { name, kind, state, started, error } = step;
    const left = placeOf(started);
    const width = placeOf(endOf(step)) - left;
    const isRetried = kind === "do" && state === "waiting";
    const look = state === "done" && kind !== "do" ? "waited" : state;
    const bar = placed(`bar is-${isRetried ? "retried" : look}`, {
      left,
      width,
    });
    bar.title = `Began ${new Date(started).toLocaleString()}`;
    const title = make("span", "step", make("b", "", name));
    if (kind !== "do") title.append(" ", make("small", "", kind));
    title.title = name;
    const note = make(
      "span",
      state === "failed" ? "bad" : "",
      ...linkOf(step),
      ...named(noteOf(step)),
    );
    note.title = error?.stack ?? error?.message ?? "";
    const bands = folds.map((fold) => placed("fold", fold));
    return make("div", "", title, make("span", "track", ...bands, bar), note);
  }

  /** Names the child of a step. A run can be opened. */
  function linkOf({ child }: StepView): PageNode[] {
    if (!child) return [];
    const { kind, name, id, method } = child;
    if (kind === "job") return [`job of ${name}: `];
    if (kind === "method") return [`${method}() of ${name} / ${id}: `];
    const button = make("button", "key", `run of ${name}`);
    button.title = id;
    button.onclick = () => open(name, id);
    return [button, ": "];
  }

  function noteOf(step: StepView): string {
    const { kind, state, attempts, due, error, isTimedOut } = step;
    const time = duration(endOf(step) - step.started);
    const left = due === null
      ? ""
      : due >= run.now
      ? `in ${duration(due - run.now)}`
      : `${duration(run.now - due)} ago`;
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

  if (run.steps.length === 0) return [make("p", "empty", "No step has begun.")];
  const axis = make("span", "track", ...labels());
  return [
    make("div", "axis", make("span", ""), axis, make("span", "")),
    ...run.steps.map(lineOf),
  ];
}
