/**
 * The chat server of `bench:apps`, which is the same for all systems: visitors send lines over a
 * WebSocket, and get the history of their room and all its later lines.
 *
 * @module
 */
import { createServer, type Server } from "node:http";
// @ts-ignore -- installed when it is first needed
import { WebSocketServer } from "ws";

/** Number of earlier lines that a visitor gets. */
export const HISTORY = 100;

/** The rooms that all servers share. */
export interface Rooms {
  /** Stores a line, and sends it to all visitors of a room. */
  say(room: string, line: string): Promise<unknown>;
  /** Calls `start` with the last lines of a room, and `event` with each later one. */
  watch(room: string, visitor: {
    start(lines: readonly string[]): void;
    event(line: string): void;
  }): void;
}

/** The parts of a WebSocket of `ws` that the chat uses. */
export interface ChatSocket {
  send(text: string): void;
  on(event: "message", listener: (data: object) => void): void;
}

/** Returns a server whose paths are the names of rooms. */
export function chatServer(rooms: Rooms): Server {
  const server = createServer();
  new WebSocketServer({ server }).on(
    "connection",
    (socket: ChatSocket, { url = "" }: { readonly url?: string }) => {
      rooms.watch(url, {
        start: (lines) => socket.send(JSON.stringify(lines)),
        event: (line) => socket.send(line),
      });
      socket.on("message", (line) => rooms.say(url, String(line)));
    },
  );
  return server;
}
