/**
 * Maximum number by which arrays and maps may outnumber all other values, keys included.
 * It refuses a megabyte of empty arrays, which would take 64 times as much memory, and
 * accepts lists of any length.
 */
const HOLLOW = 65_536;

/** Returns why a value is refused that has more objects than values in them, or `null`. */
export function findHollow(items: number, containers: number): string | null {
  return 2 * containers - items <= HOLLOW
    ? null
    : `it has over ${HOLLOW} more arrays and maps than values in them`;
}
