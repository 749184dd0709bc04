/** Draws the results of the benchmark as a bar chart. */
import { rateText, ratioText, type Table } from "./report.ts";
import { bars, GREY, type Group } from "../report/svg.ts";

/** Colour of the bar of this project. */
export const OWN = "#2f81f7";
/** Colour of the bars of the other systems, without the first. */
export const OTHERS = "#c98a2b";

/** Draws the rates of all systems for each workload, in proportion to that of the first system. */
export function chart(tables: readonly Table[], own: string): string {
  return bars(
    "Rate in proportion to raw Deno TCP (longer is faster)",
    tables.map((table) => groupOf(table, own)),
  );
}

function groupOf({ work, results }: Table, own: string): Group {
  const reference = results[0];
  const ranked = results.filter(({ failure }) => failure === undefined)
    .toSorted((a, b) => (b.medians.rate ?? 0) - (a.medians.rate ?? 0));
  return {
    title: work.name,
    bars: ranked.map(({ peer, medians: { rate } }) => ({
      name: peer,
      value: (rate ?? 0) / (reference?.medians.rate ?? NaN) || 0,
      label: `${ratioText(rate, reference?.medians.rate)} · ${
        rateText(rate)
      }/s`,
      colour: peer.startsWith(own)
        ? OWN
        : peer === reference?.peer
        ? GREY
        : OTHERS,
    })),
  };
}
