import type { TrustedEnd, TrustedStep } from "./handshake.ts";
import { MESSAGE_LIMIT } from "./messages.ts";
import {
  type Channel,
  type Introduced,
  type IntroduceOptions,
  ProtocolError,
} from "./types.ts";

/** Performs a handshake over a channel. The steps themselves do no I/O. */
export async function follow(
  first: TrustedStep,
  channel: Channel,
  { admit }: Pick<IntroduceOptions, "admit">,
): Promise<Introduced> {
  let step = first;
  while (step.type !== "end") {
    step = step.type === "admit"
      ? await step.next(await admit(step.peer, step.proven))
      : await step.next(await exchange(channel, step.send));
  }
  await conclude(channel, step);
  return step.introduced;
}

/** Returns cryptographically random bytes. */
export function random(length: number): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(length));
}

/** Sends a message, if there is one, and receives the answer. */
async function exchange(
  channel: Channel,
  message: Uint8Array | undefined,
): Promise<Uint8Array | null> {
  try {
    if (message !== undefined) await channel.send(message);
    return await channel.receive({ limit: MESSAGE_LIMIT });
  } catch (cause) {
    throw broken(cause);
  }
}

/** Sends the last message of this side, if there is one. */
async function conclude(
  channel: Channel,
  end: TrustedEnd,
): Promise<void> {
  if (end.send === undefined) return;
  try {
    await channel.send(end.send);
  } catch (cause) {
    // A refusal is final, even if the other side does not receive it.
    if ("peer" in end.introduced) throw broken(cause);
  }
}

function broken(cause: unknown): ProtocolError {
  return new ProtocolError(
    "Cannot finish the handshake: the connection broke",
    { cause },
  );
}
