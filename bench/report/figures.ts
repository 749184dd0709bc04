/** The figures of one run, or their medians. */
export type Figures = Readonly<Partial<Record<Figure, number>>>;

/**
 * The names of the figures:
 *
 * - `rate`: messages per second and subscriber, or requests per second
 * - `publisherCpu`, `subscriberCpu`, `brokerCpu`: CPU time per message, in µs; the median
 *   of all subscribers
 * - `publisherMemory`, `subscriberMemory`, `brokerMemory`: resident memory, in MiB
 * - `p50`, `p99`: latency of a request, in µs
 */
type Figure = typeof FIGURES[number];

const FIGURES = [
  "rate",
  "publisherCpu",
  "subscriberCpu",
  "brokerCpu",
  "publisherMemory",
  "subscriberMemory",
  "brokerMemory",
  "p50",
  "p99",
] as const;

/** Returns the median; the upper one of an even number of values. */
export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;
}

/** Returns the median of each figure that all samples have. */
export function medians(samples: readonly Figures[]): Figures {
  const result: Partial<Record<Figure, number>> = {};
  for (const figure of FIGURES) {
    const values = samples.flatMap((sample) => sample[figure] ?? []);
    if (values.length === samples.length) result[figure] = median(values);
  }
  return result;
}

/**
 * Returns the number of messages that take about `duration` ms at this rate: two
 * significant digits, at least 1.
 */
export function fitting(rate: number, duration: number): number {
  return Math.max(
    1,
    Math.round(Number((rate * duration / 1_000).toPrecision(2))),
  );
}

/** A mean of ratios, and the interval that has the true one with a probability of about 95 %. */
export interface Estimate {
  readonly mean: number;
  readonly low: number;
  readonly high: number;
}

/** Returns the geometric mean of ratios, with two standard errors on each side. */
export function estimate(ratios: readonly number[]): Estimate {
  const logs = ratios.map(Math.log);
  const mean = logs.reduce((sum, one) => sum + one, 0) / logs.length;
  const squares = logs.reduce((sum, one) => sum + (one - mean) ** 2, 0);
  const error = 2 * Math.sqrt(squares / (logs.length - 1) / logs.length);
  return {
    mean: Math.exp(mean),
    low: Math.exp(mean - error),
    high: Math.exp(mean + error),
  };
}
