/** Draws where devts is ahead of the best alternative, where it is behind, and by which factor. */
import { OTHERS, OWN } from "../events/chart.ts";
import { GREY, picture, text } from "../report/svg.ts";
import { ratioOf, type Table, valueOf } from "./report.ts";
import { GROUPS } from "./setups.ts";

/** Right end of the names, position of the factor 1, and length of the longest bar, in px. */
const NAMES = 320;
const AXIS = 585;
const LONGEST = 255;
const ROW = 20;
const HEADING = 34;
const MARGIN = 12;

interface Row {
  readonly table: Table;
  readonly peer: string;
  /** Factor by which devts is ahead. Below 1, it is behind. */
  readonly lead: number;
}

/** Returns the comparison with the best alternative, if there is one. For the application, it returns all. */
function rowsOf(table: Table): Row[] {
  const isLead = table.group === "application";
  return table.results.filter(({ setup }) =>
    isLead ? setup !== "devts" : !setup.startsWith("devts")
  ).map((other) => {
    const ratio = ratioOf(table, other);
    return {
      table,
      peer: other.setup,
      lead: table.figure === "rate" ? ratio : 1 / ratio,
    };
  }).filter(({ lead }) => !Number.isNaN(lead)).toSorted((a, b) =>
    a.lead - b.lead
  ).slice(0, isLead ? Infinity : 1);
}

/** Draws a bar from the axis, and its label on the other side. */
function drawn({ table, peer, lead }: Row, y: number, scale: number): string[] {
  const isAhead = lead >= 1;
  const factor = isAhead ? lead : 1 / lead;
  const length = Math.min(LONGEST, Math.max(1, scale * Math.log(factor)));
  // An alternative can use less CPU time than the system counts.
  const amount = Number.isFinite(factor) ? `${factor.toPrecision(3)}×` : "far";
  const label = amount === "1.00×"
    ? `level with ${peer}`
    : `${amount} ${isAhead ? "ahead of" : "behind"} ${peer}`;
  const baseline = y + ROW - 6;
  return [
    text(
      { x: NAMES, y: baseline, end: true },
      `${table.title}: ${table.figure}`,
    ),
    `<rect x="${(isAhead ? AXIS : AXIS - length).toFixed(1)}" y="${
      y + 2
    }" width="${length.toFixed(1)}" height="${ROW - 4}" fill="${
      isAhead ? OWN : OTHERS
    }"/>`,
    text({ x: AXIS + (isAhead ? -6 : 6), y: baseline, end: isAhead }, label),
  ];
}

/** Writes the figure of a workload without an alternative. */
function written({ title, figure, results }: Table, y: number): string[] {
  const baseline = y + ROW - 6;
  const unit = figure === "latency" ? " ms" : "";
  return [
    text({ x: NAMES, y: baseline, end: true }, `${title}: ${figure}`),
    ...results.map((result) =>
      text(
        { x: AXIS + 6, y: baseline },
        valueOf(figure, result).toFixed(0) + unit,
      )
    ),
  ];
}

/** Draws all rows that have an alternative, on a logarithmic scale, and the other figures of the application. */
export function chart(tables: readonly Table[]): string {
  const rows = tables.flatMap(rowsOf).toSorted((a, b) => b.lead - a.lead);
  const sizes = rows.map(({ lead }) => Math.abs(Math.log(lead)));
  const scale = LONGEST / Math.max(1, ...sizes.filter(Number.isFinite));
  const lines: string[] = [];
  let y = MARGIN + HEADING;
  for (const [group, title] of Object.entries(GROUPS)) {
    const own = rows.filter(({ table }) => table.group === group);
    if (own.length === 0) continue;
    y += HEADING;
    lines.push(
      text({ x: MARGIN, y: y - 10, bold: true }, title),
      `<path d="M${AXIS} ${y}v${ROW * own.length}" stroke="${GREY}"/>`,
    );
    for (const row of own) {
      lines.push(...drawn(row, y, scale));
      y += ROW;
    }
    for (const table of group === "application" ? tables : []) {
      if (table.group !== group || table.results.length > 1) continue;
      lines.push(...written(table, y));
      y += ROW;
    }
  }
  return picture(
    "devts beside the best alternative: ahead to the right, behind to the left (logarithmic scale)",
    y + MARGIN,
    lines,
  );
}
