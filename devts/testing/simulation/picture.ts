/** Draws a story, with a lane for each server. Its rows are evenly spaced, as both milliseconds and minutes matter. */
import { escaped, framed, type Palette } from "@devts/node/testing/internal";
import { ALL } from "./faults.ts";
import { type Line, seconds, sentenceOf, shortened } from "./journal.ts";
import { lack, omitted, type Story } from "./story.ts";

/** Sizes in pixels. */
const [TOP, ROW, LEFT, LANE, TEXT] = [104, 24, 116, 36, 900];
/** Maximum length of a row, in characters. */
const MAX_TEXT = 125;
const NOTE =
  "Time runs down. A line follows each request. A red bar is a server that is down, suspended or cut off.";

function rules({ soft, line, one, other, bad }: Palette): string {
  return `.run .time { text-anchor: end; fill: ${soft}; }
.run .id { text-anchor: middle; font-weight: 600; }
.run .lane { stroke: ${line}; }
.run .request { stroke: ${one}; stroke-width: 1.5; fill: none; opacity: 0.5; }
.run .outage { stroke: ${bad}; stroke-width: 12; opacity: 0.35; }
.run circle { fill: ${one}; }
.run circle.call { fill: ${other}; }
.run .fault, .run .error { fill: ${bad}; }
.run text.fault, .run text.call { font-weight: 600; }`;
}

export function pictureOf(
  title: string,
  ids: readonly string[],
  { rows, missing }: Story,
): string {
  const x = (id: string): number => LEFT + LANE * ids.indexOf(id);
  const y = (row: number): number => TOP + ROW * row;
  const left = LEFT + LANE * ids.length - 10;
  const text = (row: number, kind: string, content: string): string =>
    `<text class="${kind}" x="${left}" y="${y(row) + 4}">${
      escaped(shortened(content, MAX_TEXT))
    }</text>`;
  const lanesOf = ({ where }: Line): readonly string[] =>
    ids.filter((id) => where === id || where === ALL);
  const lines = rows.flatMap((line, row) =>
    typeof line === "number" ? [] : [{ ...line, row }]
  );
  const bottom = y(rows.length - 0.5);
  const outages = lines.flatMap((fault) => {
    const { time, lasts = 0, row } = fault;
    const after = lines.find((one) => one.time >= time + lasts);
    const end = after ? y(after.row - 0.5) : bottom;
    return lanesOf(fault).filter(() => lasts > 0)
      .map((id) => `<path class="outage" d="M${x(id)} ${y(row)}V${end}"/>`);
  });
  const onServers = lines.filter(({ where, request, kind }) =>
    ids.includes(where) && request && kind !== "fault"
  );
  const requests = Map.groupBy(onServers, ({ request }) => request).values();
  return framed({
    width: left + TEXT,
    height: y(rows.length + missing.length) + 8,
    title: shortened(title, 100),
    note: NOTE,
    rules,
  }, [
    ...ids.flatMap((id) => [
      `<text class="id" x="${x(id)}" y="${TOP - 22}">${id}</text>`,
      `<path class="lane" d="M${x(id)} ${TOP - 14}V${bottom}"/>`,
    ]),
    ...outages,
    ...Array.from(requests, (all) => {
      const points = all.map(({ where, row }) => `${x(where)},${y(row)}`);
      return `<polyline class="request" points="${points.join(" ")}"/>`;
    }),
    ...lines.flatMap(({ row, ...line }) => [
      `<text class="time" x="${LEFT - 24}" y="${y(row) + 4}">${
        seconds(line.time)
      }</text>`,
      ...lanesOf(line).map((id) =>
        `<circle class="${line.kind}" cx="${x(id)}" cy="${y(row)}" r="4.5"/>`
      ),
      text(row, line.kind, sentenceOf(line)),
    ]),
    ...rows.flatMap((count, row) =>
      typeof count === "number" ? text(row, "note", `… ${omitted(count)}`) : []
    ),
    ...missing.map((line, at) =>
      text(rows.length + at, "error", `missing: ${lack(line)}`)
    ),
  ]);
}
