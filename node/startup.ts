/** `Node.start`: listens, finds the other nodes, and waits until every feature is ready. */
import { isPromise } from "./common/callbacks.ts";
import type { Address } from "@devts/transport";
import { backoff } from "@devts/routing/internal";
import { propertiesOf } from "./common/properties.ts";
import {
  CONNECT,
  type Discoverer,
  type NodeInternals,
} from "./behaviours/node_internals.ts";
import { listed } from "./common/options.ts";
import { unlessAborted } from "./common/unless_aborted.ts";
import type { NodeContext } from "./context.ts";
import {
  listenEverywhere,
  listenOnLoopback,
  PORT,
} from "./network/default_listeners.ts";
import type { Network } from "./network/network.ts";
import type { StartOptions } from "./types.ts";

/** Time after which the log first says what the start waits for, and the longest interval, in ms. */
const FIRST_REPORT = 2_000;
const MAX_REPORT = 30_000;

/** Dependencies of a {@linkcode Startup}. */
export interface StartupContext {
  readonly context: NodeContext;
  readonly network: Network;
  readonly node: NodeInternals;
  /** The schemes of the transport. */
  readonly schemes: readonly string[];
  /** The results of `use`, by name. */
  readonly features: ReadonlyMap<string, unknown>;
}

/** The start of a node. */
export class Startup {
  /** Why the node has closed itself; `null` if it has not. */
  refusal: Error | null = null;
  readonly #context: StartupContext;
  #started: Promise<void> | null = null;
  #hasJoined = false;
  /** The `ready` promises that are watched, and whether they have resolved. */
  readonly #settled = new WeakMap<Promise<unknown>, boolean>();

  constructor(context: StartupContext) {
    this.#context = context;
  }

  /** `true` if `start` was called, and the node or one of its features is not ready. */
  get isPending(): boolean {
    return this.#started !== null &&
      (!this.#hasJoined || this.#waiting().size > 0);
  }

  /** Starts the node. Further calls wait for the same start. */
  start(options: StartOptions): Promise<void> {
    const { signal } = options;
    signal?.throwIfAborted();
    const started = this.#started ??= this.#start(options);
    return unlessAborted(started, signal);
  }

  async #start({ listen, join }: StartOptions): Promise<void> {
    const { network, node, context: { clock, diagnostics, signal } } =
      this.#context;
    const { oldNodes } = network;
    const storage = this.#storage();
    let waitsFor = (): string => "its cluster port";
    let cancel = (): void => {};
    const reportAfter = (time: number): void => {
      cancel = clock.after(time, () => {
        const old = oldNodes.isStarting ? oldNodes.running : [];
        const what = old.length > 0
          ? `the old nodes to stop: ${listed(old)}`
          : waitsFor();
        diagnostics.info(`start() waits for ${what}`);
        reportAfter(backoff(1, time, MAX_REPORT));
      });
    };
    reportAfter(FIRST_REPORT);
    try {
      await oldNodes.search(async () => {
        const needsPort = !node.isLinkedByRouter && !storage?.isRelayed;
        if (listen) await network.listen(listen);
        else if (needsPort && !network.isListening) {
          await this.#listenAnywhere();
        }
        waitsFor = () => "its entry nodes";
        const entries = this.#entryNodes(join);
        await network.join(entries);
        // A database knows its old servers itself.
        if (node.isLinkedByRouter && node.storage && !storage) {
          await oldNodes.listen();
        }
        if (oldNodes.holdsStart) await oldNodes.beforeStart();
        if (storage) waitsFor = () => storage.waitsFor;
        await storage?.discover();
        node.start.isAlone = entries.length === 0 && !node.isLinkedByRouter;
      });
      await Promise.all(Array.from(node.start.checks, (check) => check()));
      this.#hasJoined = true;
      waitsFor = () => listed([...this.#waiting().keys()]);
      for (let left = this.#waiting(); left.size > 0; left = this.#waiting()) {
        // The `Promise.all` of zone.js takes only arrays.
        await unlessAborted(Promise.all([...left.values()]), signal);
      }
    } catch (error) {
      throw this.refusal ?? error;
    } finally {
      cancel();
    }
    if (this.refusal) throw this.refusal;
    node.start.isReady = true;
  }

  /** Returns the connection to the storage of the node, if all nodes share it. */
  #storage(): Discoverer | null {
    const { node } = this.#context;
    const { storage } = node;
    return storage && isDatabase(storage)
      ? node.shared(storage[CONNECT])
      : null;
  }

  /** Listens on the first default address that is free. */
  async #listenAnywhere(): Promise<void> {
    const { schemes, node, network, context } = this.#context;
    const [first = "tcp"] = schemes;
    const scheme = schemes.includes("tcp") ? "tcp" : first;
    const listen = (address: Address): Promise<Address> =>
      network.listen(address);
    if (scheme === "memory" || scheme === "virtual") {
      await listen(`${scheme}://${context.id}`);
    } else if (node.mayListenOutside) {
      await listenEverywhere(
        listen,
        scheme,
        (text) => context.diagnostics.warn(text),
      );
    } else await listenOnLoopback(listen, scheme);
  }

  #entryNodes(join: StartOptions["join"]): Address[] {
    const given = [join ?? []].flat()
      .flatMap((list) => String(list).split(/[\s,;]+/))
      .filter((address) => address !== "");
    const { node: { voters = [], isLinkedByRouter }, schemes } = this.#context;
    const needsOthers = voters.some((id) => id !== this.#context.context.id);
    const mayBeHere = needsOthers && !isLinkedByRouter &&
      schemes.includes("tcp");
    if (given.length > 0 || !mayBeHere) return given;
    // The first process on this machine has the default port.
    const here = `tcp://127.0.0.1:${PORT}`;
    this.#context.context.diagnostics.info(
      `start() has no \`join\`, so it looks for the other voters at ${here}: if they are elsewhere, pass their addresses as \`join\``,
      { address: here },
    );
    return [here];
  }

  /** Returns the `ready` promises that have not resolved, by the name of their feature. */
  #waiting(): Map<string, Promise<unknown>> {
    const waiting = new Map<string, Promise<unknown>>();
    for (const [name, feature] of this.#context.features) {
      const { ready } = propertiesOf(feature);
      if (!isPromise(ready)) continue;
      if (!this.#settled.has(ready)) {
        this.#settled.set(ready, false);
        ready.then(() => this.#settled.set(ready, true), () => {});
      }
      if (!this.#settled.get(ready)) waiting.set(name, ready);
    }
    return waiting;
  }
}

function isDatabase(
  storage: object,
): storage is { readonly [CONNECT]: (scope: never) => Discoverer } {
  return CONNECT in storage;
}
