/** A group of bars with a title. */
export interface Group {
  readonly title: string;
  readonly bars: readonly Bar[];
}

/** A bar whose length is in proportion to `value`. */
interface Bar {
  readonly name: string;
  readonly value: number;
  /** The text at its end. */
  readonly label: string;
  /** The colour, in CSS. */
  readonly colour: string;
}

/**
 * The colour of text and lines. This grey is readable on white and on black, because the
 * background of the image is unknown.
 */
export const GREY = "#767b84";

const WIDTH = 860;
const NAMES = 240;
const LABELS = 170;
const BAR = 20;
const TITLE = 34;
const MARGIN = 12;

/** Draws horizontal bars on a common scale, with a dashed line at the value `mark`. */
export function bars(
  title: string,
  groups: readonly Group[],
  mark?: number,
): string {
  const values = groups.flatMap((group) => group.bars.map((bar) => bar.value));
  const scale = (WIDTH - NAMES - LABELS) / Math.max(1, ...values);
  const lines: string[] = [];
  let y = MARGIN + TITLE;
  for (const group of groups) {
    y += TITLE;
    lines.push(text({ x: MARGIN, y: y - 10, bold: true }, group.title));
    if (mark !== undefined) {
      const x = (NAMES + scale * mark).toFixed(1);
      lines.push(
        `<path d="M${x} ${y}v${
          BAR * group.bars.length
        }" stroke="${GREY}" stroke-dasharray="2 3"/>`,
      );
    }
    for (const bar of group.bars) {
      lines.push(...drawn(bar, y, scale * bar.value, scale * (mark ?? 0)));
      y += BAR;
    }
  }
  return picture(title, y + MARGIN, lines);
}

/** Returns an image with a title above its elements. */
export function picture(
  title: string,
  height: number,
  lines: readonly string[],
): string {
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="${
    escaped(title)
  }" font-family="system-ui, sans-serif" font-size="13">
${text({ x: MARGIN, y: MARGIN + 18, bold: true }, title)}
${lines.join("\n")}
</svg>
`;
}

function drawn(
  { name, label, colour }: Bar,
  y: number,
  length: number,
  mark: number,
): string[] {
  const width = Math.max(1, length).toFixed(1);
  const baseline = y + BAR - 6;
  return [
    text({ x: NAMES - 8, y: baseline, end: true }, name),
    `<rect x="${NAMES}" y="${y + 2}" width="${width}" height="${
      BAR - 4
    }" rx="2" fill="${escaped(colour)}"/>`,
    text({ x: NAMES + Math.max(1, length, mark) + 6, y: baseline }, label),
  ];
}

/** Returns a text element at a position, which with `end` is its right end. */
export function text(
  { x, y, bold = false, end = false }: {
    x: number;
    y: number;
    bold?: boolean;
    end?: boolean;
  },
  content: string,
): string {
  const weight = bold ? ' font-weight="600"' : "";
  const anchor = end ? ' text-anchor="end"' : "";
  return `<text x="${x.toFixed(1)}" y="${y}" fill="${GREY}"${weight}${anchor}>${
    escaped(content)
  }</text>`;
}

function escaped(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;").replaceAll('"', "&quot;");
}
