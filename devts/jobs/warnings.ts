/** The warnings for a job that is stopped after it has begun its work. */

/** Returns the warning for a job that will not repeat an attempt whose end is unknown. */
export function inDoubt(id: string, verb: string): string {
  return `the job ${
    JSON.stringify(id)
  } was ${verb}, but an attempt of it has not reported its end: check whether that has done part of its work`;
}

/** Returns the warning for an aborted attempt that has changed the database. */
export function stoppedAfterCommit(id: string): string {
  return `the job ${
    JSON.stringify(id)
  } was cancelled or removed, but its once() has committed. Its result and its published items are dropped: pass work on inside once()`;
}

/** Returns the warning for a chain of jobs that has survived a cancel. */
export function continuedAfterCancel(id: string): string {
  return `the job ${
    JSON.stringify(id)
  } has completed despite its cancel, and has added a job to its own queue: cancel that one too if it is not wanted`;
}
