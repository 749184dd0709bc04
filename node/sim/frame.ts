/** The frame and the colours of the pictures of simulated runs. */

const LIGHT = {
  paper: "#fff",
  ink: "#1f2328",
  soft: "#59636e",
  line: "#afb8c1",
  one: "#2f81f7",
  other: "#bf8700",
  good: "#1a7f37",
  bad: "#cf222e",
} as const;

/** The colours of the light or the dark scheme. */
export type Palette = Readonly<Record<keyof typeof LIGHT, string>>;

const DARK: Palette = {
  paper: "#0d1117",
  ink: "#e6edf3",
  soft: "#9198a1",
  line: "#4b535d",
  one: "#4493f8",
  other: "#d29922",
  good: "#3fb950",
  bad: "#f85149",
};

/** The size of a picture in pixels, its two first lines, and its own CSS. */
export interface Frame {
  readonly width: number;
  readonly height: number;
  readonly title: string;
  readonly note: string;
  /** It runs for each scheme, as many viewers know no CSS variables. */
  readonly rules: (colours: Palette) => string;
}

/** Returns an SVG document of the class `run` with these elements. */
export function framed(frame: Frame, elements: readonly string[]): string {
  const { width, height, rules } = frame;
  const title = escaped(frame.title);
  const coloured = (
    colours: Palette,
  ): string => `.run .paper { fill: ${colours.paper}; stroke: ${colours.line}; }
.run text { fill: ${colours.ink}; }
.run .note { fill: ${colours.soft}; }
${rules(colours)}`;
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img" aria-label="${title}" class="run">
<style>
.run { font: 13px system-ui, sans-serif; }
.run .title { font-size: 16px; font-weight: 600; }
${coloured(LIGHT)}
@media (prefers-color-scheme: dark) {
${coloured(DARK)}
}
</style>
<rect class="paper" width="${width}" height="${height}" rx="10"/>
<text class="title" x="24" y="32">${title}</text>
<text class="note" x="24" y="51">${escaped(frame.note)}</text>
${elements.join("\n")}
</svg>
`;
}

/** Returns a text without markup, and without the characters that XML does not allow. */
export function escaped(text: string): string {
  return text.toWellFormed().replace(/[\p{Cc}\ufffe\uffff]/gu, " ")
    .replace(/[&<>"]/g, (one) => `&#${one.charCodeAt(0)};`);
}
