/** The address of a database, which a test can move to another server, or whose open connections it can silence. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import type { Postgres } from "./_server.ts";

type Target = Pick<Postgres, "url" | "port">;

/** A TCP proxy on loopback. */
export class DatabaseAddress implements AsyncDisposable {
  /** Returns the time for which the next bytes of a client are held back, with all that follow them, in ms. */
  delay: () => number = () => 0;
  /** Number of times that a client has sent bytes after an answer. */
  roundTrips = 0;
  #target: Target;
  #isOpen = true;
  readonly #sockets = new Set<Socket>();
  /** The connections of clients whose bytes pass. */
  readonly #passing = new Set<Socket>();
  readonly #server = createServer(
    { allowHalfOpen: true },
    (near) => this.#accept(near),
  );

  private constructor(target: Target) {
    this.#target = target;
  }

  static async of(target: Target): Promise<DatabaseAddress> {
    const address = new DatabaseAddress(target);
    await once(address.#server.listen(0, "127.0.0.1"), "listening");
    return address;
  }

  get url(): string {
    const url = new URL(this.#target.url);
    // It listens on TCP.
    url.port = String((this.#server.address() as AddressInfo).port);
    return url.href;
  }

  /** Number of connections whose bytes pass. */
  get connections(): number {
    return this.#passing.size;
  }

  /** Ends all connections. New ones lead to another server, or with `null`, are closed. */
  moveTo(target: Target | null): void {
    this.#isOpen = target !== null;
    this.#target = target ?? this.#target;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Leads only new connections to another server, as a change of DNS does. */
  pointTo(target: Target): void {
    this.#target = target;
  }

  /** Ends all connections. New ones work. */
  cut(): void {
    this.moveTo(this.#target);
  }

  /** Drops all bytes of the open connections from now on. New ones work. */
  silence(): void {
    this.#passing.clear();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.moveTo(this.#target);
    await once(this.#server.close(), "close");
  }

  #accept(near: Socket): void {
    if (!this.#isOpen) return void near.destroy();
    const far = connect(this.#target.port, "127.0.0.1");
    this.#passing.add(near);
    let last: Socket = far;
    for (const [from, to] of [[near, far], [far, near]] as const) {
      const end = (): void => {
        if (!this.#passing.delete(near)) return;
        to.end();
        from.destroy();
      };
      this.#sockets.add(from);
      from.on("error", () => {}).on("end", end).on("close", end)
        .on("close", () => this.#sockets.delete(from))
        .on("data", (data) => {
          if (from === near && last === far) this.roundTrips++;
          last = from;
          const pass = (): boolean => this.#passing.has(near) && to.write(data);
          const delay = from === near ? this.delay() : 0;
          if (delay === 0) return void pass();
          from.pause();
          setTimeout(() => (pass(), from.resume()), delay).unref();
        });
    }
  }
}
