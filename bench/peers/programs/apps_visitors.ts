/**
 * The visitors of the chat in `bench:apps`.
 *
 * @module
 */
// @ts-ignore -- installed when it is first needed
import { WebSocket } from "ws";
import type { ChatSocket } from "./apps_chat.ts";
import { serve } from "./role.ts";

/** The visitors of a room. They speak one after the other. */
class Room {
  readonly #sockets: ChatSocket[] = [];
  #said = 0;
  #line = "";
  /** Visitors who do not have the last line yet. */
  #waiting = new Set<ChatSocket>();
  #heard = Promise.withResolvers<void>();

  /** Adds a visitor. Resolves once it has the history. */
  async enter(url: string): Promise<void> {
    const socket: ChatSocket = new WebSocket(url);
    this.#sockets.push(socket);
    socket.on("message", (line) => this.#hear(socket, String(line)));
    await this.#expect("[]", [socket]);
  }

  /** Sends the next line. Resolves once all visitors have it. */
  say(): Promise<void> {
    const line = `${++this.#said} `.padEnd(80, "x");
    this.#sockets[this.#said % this.#sockets.length]?.send(line);
    return this.#expect(line, this.#sockets);
  }

  #expect(line: string, sockets: readonly ChatSocket[]): Promise<void> {
    this.#line = line;
    this.#waiting = new Set(sockets);
    this.#heard = Promise.withResolvers();
    return this.#heard.promise;
  }

  #hear(socket: ChatSocket, line: string): void {
    if (line !== this.#line || !this.#waiting.delete(socket)) {
      throw new Error(`A visitor got "${line}" instead of "${this.#line}"`);
    }
    if (this.#waiting.size === 0) this.#heard.resolve();
  }
}

const rooms: Room[] = [];

await serve({
  /** Fills the rooms. The visitors of each use the servers in turn. */
  open: async (args) => {
    const ports = args.text("ports").split(" ");
    while (rooms.length < args.number("rooms")) rooms.push(new Room());
    await Promise.all(rooms.map(async (room, n) => {
      for (let i = 0; i < args.number("visitors"); i++) {
        await room.enter(`ws://127.0.0.1:${ports[i % ports.length]}/${n}`);
      }
    }));
    return {};
  },
  /** Sends lines in all rooms at the same time. */
  say: async (args) => {
    let left = args.number("count");
    await Promise.all(rooms.map(async (room) => {
      while (left-- > 0) await room.say();
    }));
    return {};
  },
});
