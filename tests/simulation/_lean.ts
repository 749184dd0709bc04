/** Makes the seeds of `simulateApp` cheaper, for searches that need thousands of them. */
import { LIMITS, type Limits } from "../../devts/workflows/tests/_limits.ts";
import { TIMES } from "../../node/objects/tests/_small.ts";

/** Each of three servers owns some. With the default numbers, most of the CPU time goes to empty partitions. */
const PARTITIONS = 4;

/** Gives features few partitions and workflows some `limits`, and looks up no lines of calls, until the result is disposed. */
export function lean(limits: Partial<Limits> = {}): Disposable {
  const stack = new DisposableStack();
  function set(object: object, name: string, value: unknown): void {
    const before: unknown = Reflect.get(object, name);
    stack.defer(() => void Reflect.set(object, name, before));
    Reflect.set(object, name, value);
  }
  set(TIMES, "partitions", PARTITIONS);
  for (
    const [name, value] of Object.entries({ partitions: PARTITIONS, ...limits })
  ) set(LIMITS, name, value);
  set(Error, "captureStackTrace", () => {});
  return stack;
}
