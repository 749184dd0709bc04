/** A further option of `VirtualNetwork.machine`, for a simulator that must know whose code runs. */
export interface ObservedMachine {
  /** Is called before each event of the machine. With it, promises also settle between the events that a pause has held up. */
  readonly onEvent?: () => void;
}
