/** Objects with few partitions, on simulated disks, for the tests of other packages. */
import type { Behaviour } from "../../behaviours/scope.ts";
import type { KeyedObject, ObjectClass } from "../api/keyed_object.ts";
import { internalObjects } from "../objects.ts";
import type { Objects, ObjectsOptions } from "../api/types.ts";

export { Disk } from "../../sim/disk.ts";
export { TIMES } from "../host/host.ts";

export function smallObjects<T extends KeyedObject<never>>(
  Class: ObjectClass<T>,
  partitions: number,
  options: ObjectsOptions = {},
): Behaviour<Objects<T>> {
  return internalObjects(Class, options, { partitions, calm: 1_000 });
}
