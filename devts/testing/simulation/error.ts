/** {@linkcode simulateApp} has found a mistake. The message describes what has happened, and `cause` is what was thrown. */
export class SimulationError extends Error {
  /** The name of this class. */
  override readonly name = "SimulationError";
  /** The seed that repeats the failure; 0 for the first run, which has no faults. */
  readonly seed: number;
  readonly #trace: readonly string[];

  /** Only `simulateApp` creates these errors. */
  constructor(
    message: string,
    found: { seed: number; trace: readonly string[]; cause: unknown },
  ) {
    super(message, { cause: found.cause });
    this.seed = found.seed;
    this.#trace = found.trace;
  }

  /** All lines of the shrunk run, with the warnings of its servers. Their wording may change in any release. */
  get trace(): readonly string[] {
    return this.#trace;
  }
}
