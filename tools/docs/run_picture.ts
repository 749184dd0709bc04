/**
 * Pictures of simulated runs of a replicated map.
 *
 * @module
 */

import type { History, Operation } from "@devts/node/testing";
import { framed, type Palette } from "@devts/node/testing/internal";

/** Contents of a picture. */
interface RunPicture {
  /** Title above the picture. */
  readonly title: string;
  /** Explanation below the title. */
  readonly note: string;
  /** Ids of the nodes, from top to bottom. */
  readonly nodes: readonly string[];
  /** Reads and writes of the clients. A read gives the value of a node until the next one. */
  readonly history: History;
  /** Start and end of the partition in virtual ms. The index `below` begins its second side. */
  readonly cut: {
    readonly from: number;
    readonly to: number;
    readonly below: number;
  };
  /** Duration of the run, in virtual ms. */
  readonly length: number;
}

const WIDTH = 760;
const LEFT = 62;
const RIGHT = 24;
const TOP = 84;
const LANE = 44;
/** Height of the bar of values of a node. */
const BAND = 14;
const GAP = 26;
const LEGEND = 66;
const SECOND = 1_000;
const TICK = 5;

function rules({ paper, soft, line, one, other, good, bad }: Palette): string {
  return `.run .tick { text-anchor: middle; font-size: 11px; fill: ${soft}; }
.run .one { fill: ${one}; }
.run .other { fill: ${other}; }
.run .nothing { fill: ${line}; }
.run .cut { stroke: ${bad}; stroke-width: 2; stroke-dasharray: 7 5; }
.run .edge { stroke: ${bad}; stroke-width: 1; opacity: 0.5; }
.run .ok { fill: ${paper}; stroke: ${good}; stroke-width: 2.5; }
.run .wait { fill: none; stroke: ${good}; stroke-width: 2.5; }
.run .open { fill: none; stroke: ${bad}; stroke-width: 2.5; }`;
}

/**
 * Draws a run in which two nodes write to one key during a partition, with the values on each node
 * and the acknowledged writes.
 */
export function runSvg(picture: RunPicture): string {
  const { title, note, nodes, length, cut } = picture;
  const height = TOP + nodes.length * LANE + GAP + 24 + LEGEND;
  const x = (ms: number): number =>
    round(LEFT + (WIDTH - LEFT - RIGHT) * Math.min(ms, length) / length);
  const y = (lane: number): number =>
    TOP + lane * LANE + (lane >= cut.below ? GAP : 0);
  const bottom = y(nodes.length);
  const border = y(cut.below) - GAP / 2;
  return framed({ width: WIDTH, height, title, note, rules }, [
    ...[cut.from, cut.to].map((at) =>
      `<path class="edge" d="M${x(at)} ${TOP - 10}V${bottom}"/>`
    ),
    `<path class="cut" d="M${x(cut.from)} ${border}H${x(cut.to)}"/>`,
    ...nodes.flatMap((node, lane) => laneOf(picture, node, y(lane), x)),
    ...ticks(length).map((at) =>
      `<text class="tick" x="${x(at)}" y="${bottom + 14}">${
        at / SECOND
      } s</text>`
    ),
    ...legend(bottom + 40, nodes, cut.below),
  ]);
}

function laneOf(
  { history, nodes, length, cut }: RunPicture,
  node: string,
  top: number,
  x: (ms: number) => number,
): string[] {
  const upper = new Set(nodes.slice(0, cut.below));
  const writer = new Map(
    history.filter(({ kind }) => kind === "write").map((write) =>
      [write.value, write.node] as const
    ),
  );
  const own = history.filter((one) => one.node === node && !one.isFinal);
  const reads = own.filter(({ kind }) => kind === "read");
  const middle = top + BAND / 2;
  const kindOf = ({ value }: Operation): string => {
    const from = writer.get(value);
    if (from === undefined) return "nothing";
    return upper.has(from) ? "one" : "other";
  };
  const bands: string[] = [];
  for (let at = 0; at < reads.length;) {
    const first = reads[at];
    if (first === undefined) break;
    let end = at + 1;
    while (end < reads.length && reads[end]?.value === first.value) end++;
    const from = x(first.invoked);
    const to = x(reads[end]?.invoked ?? length);
    // A gap separates different values of the same colour.
    bands.push(
      `<rect class="${kindOf(first)}" x="${from}" y="${top}" width="${
        round(Math.max(to - from - 1.5, 0.5))
      }" height="${BAND}" rx="2"/>`,
    );
    at = end;
  }
  const marks = own.filter(({ kind }) => kind === "write").map((write) =>
    markOf(write, middle + BAND + 6, x)
  );
  return [
    `<text x="24" y="${middle + 4}">${node}</text>`,
    ...bands,
    ...marks,
  ];
}

/** Draws a write as a line until its acknowledgement, which is a ring, or its failure, a cross. */
function markOf(
  { invoked, returned, outcome }: Operation,
  y: number,
  x: (ms: number) => number,
): string {
  const at = x(invoked);
  const end = x(returned ?? Infinity);
  if (outcome === "ok") {
    return `<path class="wait" d="M${at} ${
      y - 4
    }v8m0 -4H${end}"/><circle class="ok" cx="${end}" cy="${y}" r="4"/>`;
  }
  return `<path class="open" d="M${at} ${y - 4}v8m0 -4H${
    end - 4
  }m0 -4l8 8m0 -8l-8 8"/>`;
}

function ticks(length: number): number[] {
  const step = TICK * SECOND;
  return Array.from(
    { length: Math.floor(length / step) + 1 },
    (_, i) => i * step,
  );
}

function legend(
  y: number,
  nodes: readonly string[],
  below: number,
): string[] {
  const [upper, lower] = [nodes.slice(0, below), nodes.slice(below)]
    .map((part) => part.join(", "));
  return [
    `<rect class="one" x="24" y="${y - 10}" width="22" height="12" rx="2"/>`,
    `<text x="54" y="${y}">value written on ${upper}</text>`,
    `<rect class="other" x="290" y="${y - 10}" width="22" height="12" rx="2"/>`,
    `<text x="320" y="${y}">value written on ${lower}</text>`,
    `<path class="cut" d="M532 ${y - 4}H556"/>`,
    `<text x="564" y="${y}">partition</text>`,
    `<circle class="ok" cx="35" cy="${y + 20}" r="4"/>`,
    `<text x="54" y="${y + 24}">write acknowledged by a quorum</text>`,
    `<path class="open" d="M290 ${y + 20}H306m0 -4l8 8m0 -8l-8 8"/>`,
    `<text x="320" y="${y + 24}">write that failed after 10 s</text>`,
  ];
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
