/**
 * Sets an entry as the newest one of a map. Above `max` entries, deletes the oldest one, and returns
 * true.
 */
export function setBounded<K, V>(
  map: Map<K, V>,
  key: K,
  value: V,
  max: number,
): boolean {
  map.delete(key);
  map.set(key, value);
  if (map.size <= max) return false;
  const [oldest = key] = map.keys();
  return map.delete(oldest);
}
