/**
 * In a rolling deploy, the first server with a new feature needs the votes and the disks of servers that lack it. So
 * it asks them for a stand-in: the part of the feature that votes and stores, and needs no code of the application.
 *
 * A stand-in has the name of its feature, and so its events and its tables. To the protocols, a change from one to
 * the other is a restart with the same disk. It ends once all servers that asked for it have left; its data stays.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { LogLimiter } from "../common/log_limiter.ts";
import { propertiesOf } from "../common/properties.ts";
import type { Backing } from "./inheritance.ts";

/** Name of the behaviour that all features of a node share. No guest has a right to it. */
const SERVICE = "devts.standIns";
/** Maximum number of stand-ins on a node. */
const MAX_STAND_INS = 256;
/** Pause before servers are asked, and asked again after a failure, in ms. */
const ASK_DELAY = 200;
/** Time that a server has to answer, in ms. */
const TIMEOUT = 2_000;
/** Matches the name of a feature, which may be inside others. */
const NAME = /^(?!devts\.)[^/]{1,64}(?:\/[^/]{1,64})*$/;

/** The options of a feature that its stand-in needs. */
export type StandInSettings = Readonly<Record<string, unknown>>;

interface StandInRequest {
  readonly name: string;
  /** The result of `votersKey`. */
  readonly voters: string;
  readonly settings: StandInSettings;
}

/** A node handles the requests for the kinds of features whose code it has loaded. */
interface StandInEvents {
  coordination(request: StandInRequest): void;
  objects(request: StandInRequest): void;
}

type Kind = keyof StandInEvents;
type AnyScope = Pick<Scope, "name" | "defer">;

/** A stand-in that runs. */
export interface StandIn {
  /** `true` while it gets back what a lost disk had. */
  readonly isRecovering: boolean;
}

/** Returns the behaviour of a stand-in, or `null` if the settings are malformed. */
export type StandInFactory = (
  settings: StandInSettings,
) => ((scope: never) => StandIn) | null;

/** A feature of this node that other servers may lack. */
interface Need {
  readonly kind: Kind;
  /** An event that the feature handles, and its stand-in does not. */
  readonly event: string;
  readonly settings: StandInSettings;
  /** Returns true if the feature needs a node that is no voter. */
  isHost?(id: string): boolean;
}

interface Running {
  readonly scope: Pick<Scope, "close" | "signal">;
  readonly standIn: StandIn;
  /** The members that have asked for it. */
  readonly users: Set<string>;
}

/** Returns the service of a node, or `null` unless the node has a storage and several voters. */
export function standInsOf(scope: object): StandIns | null {
  const { node } = internalsOf(scope);
  const isServer = node.storage && (node.voters?.length ?? 0) > 1;
  return isServer ? node.shared(createService, SERVICE) : null;
}

function createService(scope: Scope<StandInEvents>): StandIns {
  return new StandIns(scope);
}

/** The stand-ins that a node runs, and those that it asks for. */
export class StandIns {
  readonly #scope: Scope<StandInEvents>;
  readonly #voters: readonly string[];
  readonly #kinds = new Set<Kind>();
  readonly #running = new Map<string, Running>();
  // Only the application adds features, so these two need no bound.
  readonly #used = new Set<string>();
  readonly #needs = new Map<AnyScope, Need>();
  /** The members that are asked soon. */
  readonly #due = new Set<string>();
  readonly #fullLog: LogLimiter;
  #refused = 0;

  constructor(scope: Scope<StandInEvents>) {
    const { node } = internalsOf(scope);
    this.#scope = scope;
    this.#voters = node.voters ?? [];
    this.#fullLog = new LogLimiter(scope.clock);
    node.followHandlers((id) => this.#ask(id), scope.signal);
    scope.onSystem("join", ({ id }) => void this.#ask(id));
    scope.onSystem("leave", ({ member }) => {
      for (const [name, { users }] of this.#running) {
        if (users.delete(member.id) && users.size === 0) this.#end(name);
      }
    });
  }

  /** For the report of the node. */
  get counters(): { readonly standIns: number; readonly refused: number } {
    return { standIns: this.#running.size, refused: this.#refused };
  }

  /** `true` while a stand-in gets back what a lost disk had. */
  get isRecovering(): boolean {
    return this.#running.values().some(({ standIn }) => standIn.isRecovering);
  }

  /** Runs stand-ins of a kind from now on. */
  offer(kind: Kind, factory: StandInFactory): void {
    if (this.#kinds.has(kind)) return;
    this.#kinds.add(kind);
    internalsOf(this.#scope).neverAwait(kind);
    this.#scope.on(
      kind,
      (request, { from }) => this.#run(factory, request, from),
    );
  }

  /**
   * Gives a name to a feature of the application. If it has a stand-in, that handles no more events, and the result
   * resolves once its tables are closed.
   */
  vacate(name: string): Promise<void> | undefined {
    this.#used.add(name);
    return this.#end(name);
  }

  /** Asks for stand-ins until a feature ends, unless it has a storage or voters that other servers cannot know. */
  need(scope: AnyScope, options: Backing, need: Need): void {
    const { node } = internalsOf(scope);
    const { storage = node.storage, voters = this.#voters } = options;
    const isInherited = !options.registers && storage === node.storage &&
      votersKey(voters) === votersKey(this.#voters);
    if (!isInherited) return;
    this.#needs.set(scope, need);
    scope.defer(() => this.#needs.delete(scope));
    this.askAll();
  }

  /** Asks the members for the stand-ins that are needed now. */
  askAll(): void {
    for (const id of this.#scope.members.keys()) this.#ask(id);
  }

  /** Returns the features for which a node should stand in, and can. */
  #lackedBy(id: string): [AnyScope, Need][] {
    const service = internalsOf(this.#scope);
    if (!this.#scope.members.has(id) || service.isGuest(id)) return [];
    return [...this.#needs].filter(([scope, need]) =>
      service.handles(id, need.kind) &&
      !internalsOf(scope).handles(id, need.event) &&
      (this.#voters.includes(id) || need.isHost?.(id))
    );
  }

  async #ask(id: string): Promise<void> {
    const scope = this.#scope;
    if (this.#due.has(id) || this.#lackedBy(id).length === 0) return;
    this.#due.add(id);
    await pause(scope.clock, ASK_DELAY, scope.signal);
    this.#due.delete(id);
    if (scope.signal.aborted) return;
    const voters = votersKey(this.#voters);
    const options = { timeout: TIMEOUT };
    for (const [{ name }, { kind, settings }] of this.#lackedBy(id)) {
      scope.request(id, kind, { name, voters, settings }, options)
        .catch(() => this.#ask(id));
    }
  }

  /** Starts a stand-in, unless it runs. After a refusal, the other server reports that this one lacks the feature. */
  async #run(
    factory: StandInFactory,
    request: unknown,
    from: string,
  ): Promise<void> {
    const { draining, logger } = this.#scope;
    const internals = internalsOf(this.#scope);
    const { name, voters, settings } = propertiesOf(request);
    const behaviour = factory(propertiesOf(settings));
    const isValid = typeof name === "string" && NAME.test(name) &&
      voters === votersKey(this.#voters) && !internals.isGuest(from);
    if (!isValid || !behaviour) return void this.#refused++;
    if (this.#running.get(name)?.scope.signal.aborted) await this.#end(name);
    if (this.#used.has(name) || draining.aborted) return;
    const running = this.#running.get(name);
    if (running) return void running.users.add(from);
    if (this.#running.size >= MAX_STAND_INS) {
      this.#refused++;
      if (this.#fullLog.pass() === null) return;
      return void logger.warn(
        `cannot store "${name}" for node "${from}": this node already stores ${MAX_STAND_INS} features that it lacks. Deploy them here, too`,
      );
    }
    internals.node.standIn(name, (scope) => {
      const standIn = behaviour(scope);
      this.#running.set(name, { scope, standIn, users: new Set([from]) });
    });
    logger.info(
      `stores "${name}", which node "${from}" has and this one lacks`,
    );
  }

  #end(name: string): Promise<void> | undefined {
    const running = this.#running.get(name);
    return running?.scope.close().then(() => {
      if (this.#running.get(name) === running) this.#running.delete(name);
    });
  }
}

function votersKey(voters: readonly string[]): string {
  return JSON.stringify(voters.toSorted());
}
