/** Writes numbers and words as people read them. */

export function rounded(value: number): string {
  const digits = value > 0 && value < 10 ? 1 : 0;
  return value.toLocaleString("en", { maximumFractionDigits: digits });
}

/** Returns a number with a noun, in the plural unless it is 1. */
export function counted(count: number, noun: string): string {
  return `${rounded(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** Returns a number of bytes with its unit. */
export function size(bytes: number): string {
  if (bytes < 1_024) return `${bytes} B`;
  if (bytes < 1_048_576) return `${rounded(bytes / 1_024)} KB`;
  if (bytes < 2 ** 30) return `${rounded(bytes / 1_048_576)} MB`;
  return `${rounded(bytes / 2 ** 30)} GB`;
}

/** Returns a time in ms with its largest unit. */
export function time(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} d`;
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

export function sumOf<T>(
  items: readonly T[],
  count: (item: T) => number | undefined,
): number {
  return items.reduce((sum, item) => sum + (count(item) ?? 0), 0);
}
