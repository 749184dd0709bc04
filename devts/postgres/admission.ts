/**
 * Keeps a server out that shares no secret with the running ones, such as a preview with the URL of production. It
 * could reach none of them, and would take their keys at their next deploy.
 *
 * Each server stores a proof of each of its secrets while it runs: an HMAC of a random ticket, like those of a
 * handshake, and of no use in one. Only a server that is seen to send heartbeats keeps others out, so that the secret
 * can be replaced while all are stopped.
 */
import {
  type BackendContext,
  HEARTBEAT_TTL,
  type NodeInternals,
} from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import {
  array,
  base64,
  nullable,
  number,
  type Shape,
  string,
  tuple,
} from "./results.ts";

/** Interval of checks, in ms. */
const INTERVAL = 200;

/** Another server, as the operation `admit` returns it. */
export interface Other {
  readonly ticket: string;
  readonly id: string;
  /** `null` if only a heartbeat is left of it. */
  readonly proofs: readonly string[] | null;
  readonly addresses: readonly string[];
  /** Changes with each of its heartbeats. */
  readonly seen: number;
  /** Time since the last one, in ms. */
  readonly age: number;
}

/** The heartbeat with which a server was first seen, and the number of checks since. A stall adds none. */
interface Sight {
  readonly seen: number;
  checks: number;
}

/** A server may start if a running one shares a secret (`kin`). Otherwise, any running `stranger` prevents it. */
type Verdict = "kin" | "stranger" | "irrelevant" | "pending";

const ROWS = nullable(array(
  tuple(string, string, nullable(array(string)), array(string), number, number),
));

/** Checks the result of `admit`: the other servers, or none once this one is admitted. */
export const OTHERS: Shape<Other[]> = (value) =>
  (ROWS(value) ?? []).map(([ticket, id, proofs, addresses, seen, age]) => (
    { ticket, id, proofs, addresses, seen, age }
  ));

/** The parts of a node that identify its cluster. */
export type Applicant = Pick<NodeInternals, "security">;

/** The place of one server among those that use a database. */
export class Admission {
  readonly #context: Pick<BackendContext, "clock" | "signal">;
  readonly #node: Applicant;
  readonly #isCallOnly: boolean;
  readonly #ticket = crypto.randomUUID();
  #claim: object | undefined;

  constructor(
    context: Pick<BackendContext, "clock" | "signal">,
    node: Applicant,
    isCallOnly: boolean,
  ) {
    this.#context = context;
    this.#node = node;
    this.#isCallOnly = isCallOnly;
    const changes = node.security?.keyring?.onChange(() => this.#prove());
    context.signal.addEventListener("abort", () => changes?.[Symbol.dispose]());
  }

  /** This server's claim. Each heartbeat stores it, so that it is there again after a restore. */
  get claim(): object | undefined {
    return this.#claim;
  }

  /**
   * Resolves to `null` once this server is admitted, and otherwise to the reason why it is not.
   *
   * @param admit Makes the operation, which admits this server if it has judged all others. It resolves to
   * `null` if the database does not answer.
   */
  async enter(
    admit: (
      judged: readonly string[] | true,
    ) => Promise<readonly Other[] | null>,
  ): Promise<string | null> {
    const { clock, signal } = this.#context;
    await this.#prove();
    const sights = new Map<string, Sight>();
    const judged: string[] = [];
    for (let others = await admit([]); others?.length !== 0;) {
      // Time counts only while heartbeats can be seen.
      if (others === null) sights.clear();
      const open = (others ?? []).filter(({ ticket }) =>
        !judged.includes(ticket)
      );
      const verdicts = await Promise.all(open.map((other) => {
        const first = sights.get(other.ticket) ??
          { seen: other.seen, checks: 0 };
        sights.set(other.ticket, first);
        return this.#judge(other, first);
      }));
      const isWelcome = verdicts.includes("kin");
      const stranger = open[verdicts.indexOf("stranger")];
      if (others === null || !isWelcome && verdicts.includes("pending")) {
        await pause(clock, INTERVAL, signal);
      } else if (!isWelcome && stranger) return this.#refusal(stranger);
      signal.throwIfAborted();
      for (const [i, { ticket }] of open.entries()) {
        if (verdicts[i] === "irrelevant") judged.push(ticket);
      }
      others = await admit(isWelcome || judged);
    }
    return null;
  }

  async #judge(other: Other, first: Sight): Promise<Verdict> {
    const { ticket, proofs, seen, age } = other;
    const isRunning = seen !== first.seen;
    if (proofs === null) return "irrelevant";
    const own = await this.#proofsOf(ticket);
    if (own.some((proof) => proofs.includes(proof))) {
      return age < HEARTBEAT_TTL ? "kin" : "irrelevant";
    }
    if (isRunning) return "stranger";
    // Its age says nothing: after an outage of the database, the heartbeats of running servers are old too.
    return first.checks++ < HEARTBEAT_TTL / INTERVAL ? "pending" : "irrelevant";
  }

  async #prove(): Promise<void> {
    const ticket = this.#ticket;
    // A node without keys to own harms nobody, so it keeps nobody out.
    const proofs = this.#isCallOnly ? null : await this.#proofsOf(ticket);
    this.#claim = { ticket, proofs };
  }

  async #proofsOf(ticket: string): Promise<string[]> {
    const { security } = this.#node;
    if (!security?.keyring) return [security ? "identity" : "none"];
    const salt = new TextEncoder().encode(ticket);
    const keys = await security.keyring.secretKeys();
    return await Promise.all(
      keys.map(async (key) => base64(await key.prove("database", salt))),
    );
  }

  #refusal({ id, addresses: [address] }: Other): string {
    const own = this.#node.security?.keyring
      ? "shares no `secret` with this one"
      : "is protected otherwise than this one, which has no `secret`";
    return `the server "${id}"${
      address ? ` at ${address}` : ""
    } runs on it and ${own}. A preview or a test needs its own database, \`schema\` or \`cluster\`. To change the secret, pass [newSecret, oldSecret], or stop all servers first`;
  }
}
