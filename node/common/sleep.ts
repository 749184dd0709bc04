import type { Clock } from "@devts/routing";

/** The pauses of a loop, which others can end. */
export class Sleep {
  /** Ends the present pause. */
  wake: () => void = () => {};

  /** Resolves after a time in ms, after `wake`, or as soon as the signal aborts. */
  async take(
    clock: Pick<Clock, "after">,
    time: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = this.wake = (): void => resolve();
    const cancel = clock.after(time, wake);
    signal.addEventListener("abort", wake, { once: true });
    if (signal.aborted) wake();
    await promise;
    signal.removeEventListener("abort", wake);
    cancel();
  }
}
