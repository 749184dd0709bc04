/** Duration of the wait in ms. */
const TIME = 100;

/** Waits after a failed `accept`, for example while no descriptor is left. */
export class AcceptBackoff {
  #end: (() => void) | undefined;

  /** Resolves after 100 ms, or when `end` is called. */
  begin(): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, TIME);
      this.#end = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** Ends it early. */
  end(): void {
    this.#end?.();
  }
}
