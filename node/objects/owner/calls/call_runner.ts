/** Hands the calls that reach this node to the partitions that it owns, within the traces of their callers. */
import { MAX_TRACE, type Tracer } from "../../../common/tracer.ts";
import {
  ABORT_METHOD,
  KEYED_METHOD,
  READ_METHOD,
  type ReceivedCall,
  type Reply,
} from "../../wire/call_messages.ts";
import type { OwnedPartition } from "../partition.ts";
import { encodeError, thrownIn } from "../replies.ts";

/** Options of a {@linkcode CallRunner}. */
export interface CallRunnerContext {
  /** Name of the class. */
  readonly title: string;
  /** The partitions that this node owns. */
  readonly owned: ReadonlyMap<number, OwnedPartition>;
  readonly tracer: Tracer | null;
}

/** The owner's end of calls. */
export class CallRunner {
  readonly #context: CallRunnerContext;

  constructor(context: CallRunnerContext) {
    this.#context = context;
  }

  /**
   * Calls an object of this node. Returns `"moved"` unless this node owns the partition in the epoch of the call.
   *
   * @param now A time of the node's `LeaseClock` after the call has arrived.
   */
  run(
    { partition, epoch, key, id, method }: ReceivedCall,
    args: readonly unknown[],
    now: number,
  ): Reply | Promise<Reply> {
    const own = this.#context.owned.get(partition);
    if (method === ABORT_METHOD) own?.abort(key, id);
    if (own?.quorum.epoch !== epoch) return "moved";
    return own.call(key, id, method, args, now);
  }

  /** Fails a call with a message, or returns `"moved"` if this node does not own its partition. */
  refuse({ partition }: ReceivedCall, why: string): Reply {
    const { owned, title } = this.#context;
    if (!owned.has(partition)) return "moved";
    return encodeError(new Error(`Cannot call ${title}: ${why}`));
  }

  /** Runs a call of a method within the trace of its caller. `trace` is unchecked. */
  traced(
    trace: unknown,
    key: string,
    method: string,
    run: () => Reply | Promise<Reply>,
  ): Reply | Promise<Reply> {
    const { tracer, title } = this.#context;
    if (!tracer || typeof trace !== "string" || trace.length > MAX_TRACE) {
      return run();
    }
    const own = method.replace(KEYED_METHOD, "").replace(READ_METHOD, "");
    const name = `${title}.${own}`;
    return tracer.resume(trace, name, run, undefined, undefined, {
      key,
      thrownIn,
    });
  }
}
