import type { KeyInfo, Keyring, Secret } from "@devts/protocol/keyring";
import type { NodeId } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { brand } from "../common/brand.ts";
import type { Scope } from "./scope.ts";
import { reasonOf } from "../errors.ts";
import {
  type Command,
  readCommand,
  readReply,
  type Reply,
  writeCommand,
} from "../wire/keyring_messages.ts";

/** Name of the behaviour through which nodes change their secrets. Guests must not use it. */
export const KEYRING = "devts.keyring";
/** Time within which a member must execute a command, in ms. */
const TIMEOUT = 5_000;
/**
 * Number of attempts per member and the delay between them in ms. Links are replaced during
 * a change, so a command can get lost.
 */
const ATTEMPTS = 3;
const RETRY_DELAY = 250;

/** The result of a step by node: `null` if it succeeded, otherwise the reason of the failure. */
export type KeyringReport = ReadonlyMap<string, string | null>;

/** Requests between nodes. */
interface Requests {
  /** Executes a sealed command and replies with the keys of the node. */
  do(sealed: string): Reply;
}

/** The `Network` of a node, as far as a keyring uses it. */
export interface KeyringNetwork {
  readonly links: {
    /** Returns the guests to which this node has links. */
    guests(): readonly NodeId[];
  };
  /** Replaces the links that were authenticated by a key. */
  renewLinks(keyId: string): Promise<void>;
}

/** Dependencies of a {@linkcode ClusterKeyring}. */
export interface ClusterKeyringOptions {
  /** The secrets of this node. */
  readonly ring: Keyring;
  readonly scope: Scope<Requests>;
  readonly network: KeyringNetwork;
}

/**
 * Changes the secret of a running cluster in three steps: `install` the new secret, then
 * `use` it, then `remove` the old one. Each step applies to this node and to all members,
 * reports the result of each node, and can be repeated.
 *
 * A step does not reach members that are offline. Start them with all installed secrets.
 */
export class ClusterKeyring {
  readonly #options: ClusterKeyringOptions;

  /** Creates the keyring, which executes the commands of other members from now on. */
  constructor(options: ClusterKeyringOptions) {
    this.#options = options;
    options.scope.on("do", (sealed) => this.#execute(sealed));
  }

  /**
   * Returns the keys of the secrets that this node accepts. The key in use comes first.
   *
   * @example
   * ```ts ignore
   * import { createNode } from "@devts/devts";
   * import { createSecret } from "@devts/devts/protocol/secret";
   *
   * await using node = createNode({ cluster: "shop", secret: createSecret() });
   * const keyring = node.keyring!;
   * console.log((await keyring.keys()).length); // prints 1
   * ```
   */
  keys(): Promise<readonly KeyInfo[]> {
    return this.#options.ring.keys();
  }

  /**
   * Makes all nodes accept another secret. It is sent encrypted with the one in use.
   *
   * @returns The id of the new key, and the result of each node.
   * @throws {TypeError} If the secret is malformed.
   * @throws {RangeError} If this node has no room for another secret.
   *
   * @example
   * ```ts ignore
   * await keyring.install(createSecret());
   * console.log((await keyring.keys()).length); // prints 2
   * ```
   */
  install(
    secret: Secret,
  ): Promise<{ readonly id: string; readonly nodes: KeyringReport }> {
    return this.#options.scope.forProgram(this.#install(secret));
  }

  async #install(secret: Secret): ReturnType<ClusterKeyring["install"]> {
    const { ring } = this.#options;
    const id = await ring.install(secret);
    const keys = await ring.secretKeys();
    const text = keys.find(({ name }) => name === id)?.text ?? "";
    const members = [...(await this.#members()).keys()];
    return { id, nodes: await this.#runOnAll(members, "install", text, id) };
  }

  /**
   * Makes all nodes authenticate with the secret of this key.
   *
   * @throws {KeyringError} If a member has not installed the secret, or does not answer.
   * @throws {RangeError} If this node has not installed it.
   *
   * @example
   * ```ts ignore
   * const { id } = await keyring.install(createSecret());
   * await keyring.use(id);
   * ```
   */
  use(id: string): Promise<KeyringReport> {
    return this.#options.scope.forProgram(this.#use(id));
  }

  async #use(id: string): Promise<KeyringReport> {
    const members = await this.#ready(
      "use",
      id,
      (keys) =>
        keys.some((key) => key.id === id)
          ? null
          : "it has not installed the secret",
    );
    await this.#options.ring.use(id);
    return await this.#runOnAll(members, "use", id, id);
  }

  /**
   * Makes all nodes reject the secret of this key. Links that were authenticated with it
   * are replaced, one node after the other.
   *
   * @throws {KeyringError} If a member still uses the secret, or does not answer.
   * @throws {RangeError} If this node still uses it.
   *
   * @example
   * ```ts ignore
   * const [_inUse, ...others] = await keyring.keys();
   * for (const { id } of others) await keyring.remove(id);
   * ```
   */
  remove(id: string): Promise<KeyringReport> {
    return this.#options.scope.forProgram(this.#remove(id));
  }

  async #remove(id: string): Promise<KeyringReport> {
    const members = await this.#ready(
      "remove",
      id,
      (keys) =>
        keys.some((key) => key.id === id && key.inUse)
          ? "it still uses the secret"
          : null,
    );
    const { ring, network } = this.#options;
    await ring.remove(id);
    const report = await this.#runOnAll(members, "remove", id, id);
    await network.renewLinks(id);
    return report;
  }

  async #runOnAll(
    members: readonly NodeId[],
    step: Command["step"],
    what: string,
    id: string,
  ): Promise<KeyringReport> {
    const report = new Map<string, string | null>([
      [this.#options.scope.id, null],
    ]);
    for (const to of members) {
      const { keys = [], fault = null } = await this.#ask({ to, step, what });
      const isInstalled = keys.some((key) => key.id === id);
      const isDone = step === "remove" ? !isInstalled : isInstalled;
      report.set(
        to,
        fault ?? (isDone ? null : "it has not completed the step"),
      );
    }
    return report;
  }

  /** Returns the members; rejects if one of them is not ready for a step. */
  async #ready(
    step: string,
    id: string,
    faultOf: (keys: readonly KeyInfo[]) => string | null,
  ): Promise<readonly NodeId[]> {
    const members = await this.#members();
    const faults: string[] = [];
    for (const [member, { fault, keys = [] }] of members) {
      const why = fault ?? faultOf(keys);
      if (why !== null) faults.push(`node "${member}": ${why}`);
    }
    if (faults.length === 0) return [...members.keys()];
    throw new KeyringError(
      `Cannot ${step} the key "${id}": ${faults.join("; ")}`,
    );
  }

  /** Returns the keys of each member. Guests have none, so those of any member are left out. */
  async #members(): Promise<ReadonlyMap<NodeId, Reply>> {
    const { scope, network } = this.#options;
    const own = new Set(network.links.guests());
    const members = [...scope.members.keys()].filter((id) => !own.has(id));
    const replies = new Map(
      await Promise.all(members.map(async (to) => {
        const reply = await this.#ask({ to, step: "keys", what: "" });
        return [to, reply] as const;
      })),
    );
    for (const { guests = [] } of [...replies.values()]) {
      for (const guest of guests) replies.delete(guest);
    }
    return replies;
  }

  /** Sends a command to a member, with reattempts. Never rejects. */
  async #ask(command: Command): Promise<Reply> {
    const { scope, ring } = this.#options;
    let fault = "";
    for (let attempts = 0; attempts < ATTEMPTS; attempts++) {
      if (attempts > 0) await pause(scope.clock, RETRY_DELAY, scope.signal);
      try {
        const [inUse] = await ring.secretKeys();
        if (inUse === undefined) throw new TypeError("this node has no secret");
        const sealed = await inUse.seal(writeCommand(command));
        return readReply(
          await scope.request(command.to, "do", sealed, { timeout: TIMEOUT }),
        );
      } catch (error) {
        fault = reasonOf(error);
      }
    }
    return { fault };
  }

  async #execute(sealed: unknown): Promise<Reply> {
    const { ring, network, scope } = this.#options;
    try {
      const { step, what } = await this.#open(sealed);
      if (step === "install") await ring.install(what);
      if (step === "use") await ring.use(what);
      if (step === "remove") {
        await ring.remove(what);
        // Waits until the reply has left, because it may use one of these links.
        pause(scope.clock, RETRY_DELAY / 5, scope.signal)
          .then(() => network.renewLinks(what))
          .catch((error) =>
            scope.fault(error, `cannot replace links: ${reasonOf(error)}`)
          );
      }
      return { keys: await ring.keys(), guests: network.links.guests() };
    } catch (error) {
      return { fault: reasonOf(error) };
    }
  }

  /**
   * Opens a sealed command. The seal proves that the sender knows a secret of the ring, and
   * the command names this node as its receiver.
   */
  async #open(sealed: unknown): Promise<Command> {
    const { ring, scope } = this.#options;
    if (typeof sealed !== "string") {
      throw new TypeError("the command is not sealed");
    }
    for (const key of await ring.secretKeys()) {
      const text = await key.open(sealed).catch(() => null);
      if (text === null) continue;
      const command = readCommand(text);
      if (command.to === scope.id) return command;
    }
    throw new TypeError(
      "the command is not sealed for this node with a secret that it knows",
    );
  }
}

/** Thrown if a member is not ready for a step of the change. */
export class KeyringError extends Error {
  static {
    brand(this, "KeyringError");
  }

  /** Creates the error; `message` is a sentence that names the members. */
  constructor(message: string) {
    super(message);
    this.name = "KeyringError";
  }
}
