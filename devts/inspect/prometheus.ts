/** Writes metrics in the text format of Prometheus. A metric without samples is left out. */

type Labels = Readonly<Record<string, string>>;

/** A value of a metric. `suffix` follows its name, as `_sum` does for a histogram. */
export type Sample = readonly [labels: Labels, value: number, suffix?: string];

export function gauge(
  name: string,
  help: string,
  samples: readonly Sample[],
): string {
  return family("gauge", `devts_${name}`, help, samples);
}

export function counter(
  name: string,
  help: string,
  samples: readonly Sample[],
): string {
  return family("counter", `devts_${name}_total`, help, samples);
}

export function family(
  type: "gauge" | "counter" | "histogram" | "untyped",
  name: string,
  help: string,
  samples: readonly Sample[],
): string {
  if (samples.length === 0) return "";
  const lines = samples.map(([labels, value, suffix = ""]) => {
    const texts = Object.entries(labels).map(([label, text]) =>
      `${label}="${escaped(text)}"`
    );
    const all = texts.length === 0 ? "" : `{${texts.join(",")}}`;
    return `${name}${suffix}${all} ${value}\n`;
  });
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
}

function escaped(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll('"', '\\"')
    .replaceAll("\n", "\\n");
}
