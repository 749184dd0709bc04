/** Remembers the host and role of each node, so that the dashboard can name it, also after it has gone. */
import type { Member, Scope } from "@devts/node";
import {
  listIn,
  numberIn,
  propertiesOf,
  setBounded,
  textIn,
} from "@devts/node/internal";
import { isCommand } from "./commands.ts";

/** Maximum number of nodes. The one without news for longest is evicted, and then shows as its id. */
const MAX_NODES = 1_024;
/** Maximum length of a host, in characters. */
const MAX_HOST = 64;
/** Time for which a node that has gone is remembered, in ms. Warnings may name it that long after. */
const MAX_AGE = 86_400_000;
const ROLES = ["web", "worker", "server"] as const;

/** The host and role that a node reports. */
export interface Profile {
  /** `""` if it is unknown. */
  readonly host: string;
  /** The id of its process; 0 if it is unknown. */
  readonly pid: number;
  /** `"web"` with `callOnly`, `"worker"` if it owns keys in a database, and `"server"` without a database. */
  readonly role: typeof ROLES[number] | "";
}

/** A present or former node. */
export interface KnownNode extends Profile {
  readonly id: string;
  /** Host and port at which it listens; `""` if there are none. */
  readonly address: string;
  /** Time since it has left or failed, in ms; `null` while it is a member. */
  readonly goneFor: number | null;
  /** Of a node that has gone: the time since this one saw it join, in ms. */
  readonly joinedFor?: number;
}

type Entry = Omit<KnownNode, "goneFor" | "joinedFor"> & {
  readonly goneAt: number | null;
  readonly joinedAt?: number;
};

/** Reads the profile of another node. */
export function readProfile(value: unknown): Profile {
  const { host, pid, role } = propertiesOf(value);
  return {
    host: hostIn(host),
    pid: Math.trunc(numberIn(pid)),
    role: ROLES.find((one) => one === role) ?? "",
  };
}

/** Format characters, such as those that reverse the direction of text, would change the words around a name. */
function hostIn(value: unknown): string {
  return textIn(value, MAX_HOST).replace(/\p{C}/gu, "");
}

/** The present and former nodes of a cluster. */
export class Profiles {
  readonly #scope: Pick<Scope, "id" | "clock" | "members">;
  readonly #entries = new Map<string, Entry>();

  constructor(scope: Pick<Scope, "id" | "clock" | "members" | "onSystem">) {
    this.#scope = scope;
    for (const member of scope.members.values()) this.locate(member);
    scope.onSystem("join", (member) => {
      this.locate(member);
      this.#change(member.id, { joinedAt: scope.clock.now() });
    });
    scope.onSystem("update", (member) => this.locate(member));
    scope.onSystem("leave", ({ member: { id } }) => {
      this.#change(id, { goneAt: scope.clock.now() });
    });
  }

  /** Records the profile that a node has reported. */
  set(id: string, profile: Profile): void {
    if (profile.role !== "") this.#change(id, profile);
  }

  /** Adds the result of `all` on another node. Entries of this node take precedence. */
  adopt(nodes: unknown): void {
    const { id: self, clock, members } = this.#scope;
    for (const one of listIn(nodes, MAX_NODES).map(propertiesOf)) {
      const id = textIn(one.id);
      const known = this.#entries.get(id);
      if (known) {
        if (known.role === "") this.set(id, readProfile(one));
      } else if (id !== self && !members.has(id) && one.goneFor !== null) {
        const goneAt = clock.now() - Math.max(0, numberIn(one.goneFor));
        const address = hostIn(one.address);
        this.#change(id, { ...readProfile(one), address, goneAt });
      }
    }
  }

  all(): KnownNode[] {
    const now = this.#scope.clock.now();
    for (const [id, { goneAt }] of this.#entries) {
      if (now - (goneAt ?? now) > MAX_AGE) this.#entries.delete(id);
    }
    return Array.from(
      this.#entries.values(),
      ({ goneAt, joinedAt, ...node }) => ({
        ...node,
        ...goneAt !== null && joinedAt !== undefined &&
          { joinedFor: Math.round(now - joinedAt) },
        goneFor: goneAt === null ? null : Math.round(now - goneAt),
      }),
    );
  }

  /** Records the address of a present node. */
  locate({ id, addresses }: Pick<Member, "id" | "addresses">): void {
    // An address such as `relay://NAME` names no machine.
    const places = addresses.map((one) => /:\/\/([^/]+:\d+)/.exec(one)?.[1]);
    this.#change(id, { address: hostIn(places.find(Boolean)), goneAt: null });
  }

  #change(id: string, change: Partial<Entry>): void {
    if (isCommand(id)) return;
    const entry = this.#entries.get(id) ??
      { id, host: "", pid: 0, role: "", address: "", goneAt: null };
    setBounded(this.#entries, id, { ...entry, ...change }, MAX_NODES);
  }
}
