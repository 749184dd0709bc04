/** The clients that one server has for a document: broadcasts, presence, and detection of dead sockets. */
import type { Clock } from "@devts/routing";
import type { Client } from "./client.ts";
import { encodeMessage, type Message } from "./messages.ts";
import {
  decodePresence,
  encodePresence,
  Presence,
  type PresenceState,
} from "./presence.ts";

/** Silence after which a client is probed, in ms. Those with a presence send every 15 s. */
const PROBE_AFTER = 30_000;
/** Silence after which a client is disconnected, in ms. */
const DEAD_AFTER = 90_000;
/** Queued bytes above which a client gets no presence, to leave room for updates. */
const CONGESTED = 1_024 ** 2;
/** Length of the states in one call of the owner, in characters. It fits into one message. */
const BATCH_LENGTH = 128 * 1_024;

/** Dependencies of an {@linkcode Audience}. */
export interface AudienceContext {
  readonly clock: Clock;
  /** Sends an awareness update to all servers. */
  publish(update: Uint8Array): Promise<void>;
  /** Reports a presence that is invalid or exceeds a limit. */
  dropped(): void;
}

/** The clients of a document on this server. */
export class Audience {
  readonly clients = new Set<Client>();
  readonly #context: AudienceContext;
  readonly #presence: Presence;
  /** The latest state of each client that other servers have yet to get. */
  readonly #unpublished = new Map<number, PresenceState>();
  #isPublishing = false;

  constructor(context: AudienceContext) {
    this.#context = context;
    this.#presence = new Presence(context.dropped);
  }

  /** Removes a client and its presence. */
  remove(client: Client): void {
    this.clients.delete(client);
    const changes = this.#presence.leave(client, this.#context.clock.now());
    this.#show(changes);
    this.#publish(changes);
  }

  /** Sends a message to all clients but its sender. */
  broadcast(message: Message, sender: Client | null = null): void {
    const bytes = encodeMessage(message);
    for (const client of this.clients) {
      const isSkipped = client === sender ||
        message.type === "presence" && client.queued > CONGESTED;
      if (!isSkipped) client.send(bytes);
    }
  }

  /** Applies an awareness update of a client, or of another server. Returns `false` if it is malformed. */
  applyPresence(update: Uint8Array, sender: Client | null): boolean {
    if (sender && !this.clients.has(sender)) return true;
    let states: PresenceState[];
    try {
      states = decodePresence(update);
    } catch {
      return false;
    }
    const now = this.#context.clock.now();
    const changes = this.#presence.apply(states, sender, now);
    // The sender gets its own state, too: `y-websocket` reconnects after 30 s without a message.
    this.#show(changes);
    if (sender) this.#publish(changes);
    return true;
  }

  /** Sends a client the presence of all. */
  sendPresence(client: Client): void {
    const { all } = this.#presence;
    if (all.length === 0) return;
    const content = encodePresence(all);
    client.send(encodeMessage({ type: "presence", content }));
  }

  /** Sends the presence of this server's clients to all servers. */
  publishAll(): void {
    this.#publish(this.#presence.local);
  }

  /**
   * Expires presence, probes silent clients, and disconnects dead ones.
   *
   * @param elapsed Time since the last call, in ms.
   * @param probe Sends a message that every client answers. Not all sockets can send a ping.
   */
  check(elapsed: number, probe: (client: Client) => void): void {
    this.#presence.expire(this.#context.clock.now());
    for (const client of this.clients) {
      client.silence += elapsed;
      if (client.silence >= DEAD_AFTER) client.terminate();
      else if (client.silence % PROBE_AFTER < elapsed) probe(client);
    }
  }

  #show(states: readonly PresenceState[]): void {
    if (states.length === 0) return;
    this.broadcast({ type: "presence", content: encodePresence(states) });
  }

  /** Keeps one call in flight, so that moving cursors cannot crowd out updates at the owner. */
  async #publish(states: readonly PresenceState[]): Promise<void> {
    for (const state of states) this.#unpublished.set(state.id, state);
    if (this.#isPublishing) return;
    this.#isPublishing = true;
    while (this.#unpublished.size > 0) {
      const batch: PresenceState[] = [];
      let length = 0;
      for (const state of this.#unpublished.values()) {
        if (length > BATCH_LENGTH) break;
        length += state.json?.length ?? 0;
        batch.push(state);
        this.#unpublished.delete(state.id);
      }
      // Clients renew their presence, which replaces what is lost here.
      await this.#context.publish(encodePresence(batch))
        .catch(() => this.#unpublished.clear());
    }
    this.#isPublishing = false;
  }
}
