/** A measurement in its own cluster. */
export interface Scenario {
  /** Name of the figure, with its conditions. */
  readonly name: string;
  /** Runs the measurement, and returns the figure with its unit. */
  measure(options: ScenarioOptions): Promise<string>;
}

/** Options of {@linkcode Scenario.measure}. */
export interface ScenarioOptions {
  /** Share of the usual work, above 0. A test needs only little. */
  readonly scale: number;
  /** Reports the progress of the measurement. */
  progress(text: string): void;
}
