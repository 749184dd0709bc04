/**
 * A TCP proxy on loopback that delays all data, as the network to a database does.
 *
 * @module
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setImmediate } from "node:timers";
import { serve } from "./role.ts";

/** Longest sleep, in ms. The proxy reads nothing while it sleeps. */
const SLICE = 0.2;
/** Timers count whole ms, and spinning would take a core from the servers, so the proxy sleeps on this. */
const NEVER = new Int32Array(new SharedArrayBuffer(4));

const queue: { readonly due: number; send(): void }[] = [];

function sendDue(): void {
  const left = (queue[0]?.due ?? 0) - performance.now();
  if (left > 0) Atomics.wait(NEVER, 0, 0, Math.min(left, SLICE));
  while (queue[0] && queue[0].due <= performance.now()) queue.shift()?.send();
  if (queue.length > 0) setImmediate(sendDue);
}

function forward(from: Socket, to: Socket, delay: number): void {
  const later = (send: () => void): void => {
    const length = queue.push({ due: performance.now() + delay, send });
    if (length === 1) setImmediate(sendDue);
  };
  from.setNoDelay()
    .on("data", (data) => later(() => to.write(data)))
    .on("close", () => later(() => to.end()))
    .on("error", () => to.destroy());
}

await serve({
  /** Forwards to `port`, with `delay` ms in each direction. Returns its own port. */
  async open(args) {
    const server = createServer((client) => {
      const target = connect(args.number("port"), "127.0.0.1");
      forward(client, target, args.number("delay"));
      forward(target, client, args.number("delay"));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    // A TCP server has no path as its address.
    return { port: (server.address() as AddressInfo).port };
  },
});
