/** The name under which the tables hold a feature: `CLUSTER/NAME`. */
import { escape } from "./results.ts";

/** Returns the stored name of a feature. */
export function featureOf(cluster: string, name: string): string {
  const prefix = cluster.replaceAll("%", "%25").replaceAll("/", "%2F");
  return escape(`${prefix}/${name}`);
}

/** Returns the cluster in a stored name, or in its first part. */
export function clusterOf(feature: string): string {
  const [prefix = ""] = feature.split("/", 1);
  return prefix.replaceAll("%2F", "/").replaceAll("%25", "%");
}
