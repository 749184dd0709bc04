/** A small application with objects, queues, a topic and two workflows, and a script that uses it. */

/** The parts of a program. All but the options and the script are bodies of functions. */
export const PARTS = [
  "queueOptions",
  "workerOptions",
  "consumerOptions",
  "childOptions",
  "parentOptions",
  "pageOptions",
  "method",
  "asyncMethod",
  "alarm",
  "job",
  "message",
  "child",
  "parent",
  "bulkJob",
  "visit",
  "script",
] as const;

/**
 * The lines of JavaScript in each part. No line needs another one, so any can be removed. Each line of the script is
 * an expression, which starts a second after the one before.
 */
export type Program =
  & {
    readonly [Part in typeof PARTS[number]]?: readonly string[];
  }
  & {
    /** `true` for `define` and `mount` instead of `node.use`. */
    readonly isDefined?: boolean;
    /** `true` for PostgreSQL instead of a storage in memory. */
    readonly hasPostgres?: boolean;
    /** `true` for a small heap, of which the rest of the application takes almost half. */
    readonly hasSmallHeap?: boolean;
  };

/** The lines of a script that end the server. Another one then starts with the same storage. */
export const DEPLOYS: readonly string[] = ["drain()", "close()", "crash()"];
