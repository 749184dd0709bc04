/** The errors of calls that got no result, with what to do about them. */
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { listed } from "../../common/options.ts";
import type { Lack } from "./outages.ts";
import { NO_OWNER } from "./server_monitor.ts";
import {
  FrozenAtExitError,
  InterruptedError,
  ObjectError,
  TimeoutError,
} from "../api/errors.ts";
import { describeFreeze, type Freeze } from "../placement/freeze.ts";
import { nodeOf, type PartitionEntry } from "../placement/table.ts";

/** The default explanation for a call that gets no answer. */
export const NO_SERVER =
  "no server is known that stores them; check that enough of them run with a `storage`";

/** Why an owner has refused a call. */
export const NO_ROOM =
  "1,000 of its async methods run, and none has ended for 2 s; make fewer such calls at a time, or use several keys";
export const NO_ROOM_FOR_KEY =
  "too many calls of this key run, or had an idempotencyKey within a minute";
export const OTHER_ARGUMENTS =
  "an earlier call had this idempotencyKey, but other arguments; give each call a key of its own, and let a retry pass the same values, not a new time or random id";

/** Describes a call: `CLASS "KEY"`, and the name of the method. */
export interface CallTitle {
  readonly title: string;
  readonly method: string;
}

/** Returns the error of a call that the node refuses to send. */
export function refusedCall(
  { title, method }: CallTitle,
  reason: "closed" | "conflict" | "full" | "method" | "mismatch",
  why: string,
): ObjectError {
  return new ObjectError(reason, `Cannot call ${method}() of ${title}: ${why}`);
}

/** Returns the error of a call with arguments that are too long for a message. */
export function tooLong(
  { title, method }: CallTitle,
  length: number,
  limit: number,
): RangeError {
  return new RangeError(
    `Cannot call ${method}() of ${title}: its arguments take ${length} bytes, and the limit is ${limit}; send less at once, or raise limits.maxMessage of all nodes`,
  );
}

/** Returns the error of a call whose owner failed after a part of its changes was stored. */
export function interrupted({ title, method }: CallTitle): InterruptedError {
  return new InterruptedError(
    `${method}() of ${title} was interrupted: its owner failed after a part of its changes was stored; check what is there before you call it again`,
  );
}

/** Returns the error of a call that cannot run again in its turn. */
export function lostResult({ title, method }: CallTitle): InterruptedError {
  return new InterruptedError(
    `${method}() of ${title} has changed nothing, but its result was lost, and later calls have run since; call it again`,
  );
}

/** Returns the error of a call for whose retry the object has no room. */
export function fullAfterDoubt({ title, method }: CallTitle): TimeoutError {
  return new TimeoutError(
    `Call of ${method}() of ${title} was given up: its first attempt got no answer, and too many calls of this key run for another one. It may have taken effect`,
  );
}

/** Returns the error of a call during which two owners have exited. */
export function crashedOwners({ title, method }: CallTitle): TimeoutError {
  return new TimeoutError(
    `Call of ${method}() of ${title} was given up: two servers exited before they answered it. It may crash its servers, or has run beside work that does. It may have taken effect`,
  );
}

/** Returns the error of a call that waits when its node closes. */
export function closedMeanwhile({ title, method }: CallTitle): ObjectError {
  return new ObjectError(
    "closed",
    `Call of ${method}() of ${title} got no answer: this node was closed`,
  );
}

/** Returns the error of a call that waits for the end of a freeze when its node shuts down. */
export function frozenAtExit({ title, method }: CallTitle): ObjectError {
  return new FrozenAtExitError(
    `Call of ${method}() of ${title} got no answer: it is frozen, and this node shuts down`,
  );
}

/** State of the servers, as a node knows it when a call gets no answer. */
interface Situation {
  /** The result of {@linkcode damageNote}. */
  readonly damage?: string;
  /** This node. */
  readonly id: string;
  /** Why this node cannot be a host. */
  readonly failure: string | null;
  /** The cause, if the database is the cause or shows it. */
  readonly known: string | null;
  /** `true` if the class belongs to devts, so that the application cannot pass options to its calls. */
  readonly isOwnClass: boolean;
  readonly hasTable: boolean;
  /** `true` if the keys are in a database, and no server that stores them is a member. */
  readonly lacksServer: boolean;
  readonly freeze: Freeze | undefined;
  /** The partition of the key, if this node knows a table. */
  readonly entry: PartitionEntry | undefined;
  /** The needed nodes that run without these objects. */
  readonly others: string;
  /** The missing servers if the others are no majority. */
  readonly lack: Lack | null;
  /** The voters if this node knows them, and those that are away. */
  readonly voters: readonly string[];
  readonly absent: readonly string[];
}

/** Place at which a call waits. */
interface WaitingCall {
  /** The node that it was sent to; empty if it waits for an owner. */
  readonly node: string;
  /** `true` if the class of the last owner has no such method. */
  readonly isMissing: boolean;
  readonly isKeyed: boolean;
  readonly isRead: boolean;
  /** Number of attempts that may have had an effect. */
  readonly doubts: number;
  /** `null` if it has no order. */
  readonly line: { readonly isSending: boolean } | null;
  /** The call of its key before it, if that is open. */
  readonly previous: { readonly method: string } | null;
}

/** Returns the error of a call without an answer in time. */
export function timedOut(
  { title, method }: CallTitle,
  call: WaitingCall,
  situation: Situation,
): TimeoutError {
  const why = situation.known ??
    (situation.hasTable ? whyNoAnswer(call, situation) : whyNoTable(situation));
  const cause = situation.damage ?? "";
  const advice = situation.isOwnClass ? "" : retryAdvice(call);
  return new TimeoutError(
    `Call of ${method}() of ${title} got no answer in time: ${why}${cause}${advice}`,
  );
}

function retryAdvice({ isKeyed, isRead, doubts }: WaitingCall): string {
  if (isRead) return "";
  if (doubts === 0) return ". The call has not run, and never will";
  const how = isKeyed
    ? "retry it with the same idempotencyKey"
    : "a retry can run it twice; to retry safely, make each attempt with the same get(key, { idempotencyKey })";
  return `. The call may still take effect, so ${how}`;
}

/** Says why nobody stores the objects yet. */
function whyNoTable(
  { id, failure, others, lack, voters, absent, lacksServer }: Situation,
): string {
  if (failure !== null) return `this node stores no objects: ${failure}`;
  if (lacksServer) return NO_OWNER;
  if (others !== "") return withoutObjects(others);
  if (lack !== null) {
    return `${
      missingServers(lack)
    }, and check that \`voters\` has their ids: this node is "${id}"`;
  }
  if (absent.length > 0) return firstStart(voters, absent);
  if (voters.length > 0) {
    return `the voters ${
      listed(voters)
    } have not agreed on a server that stores them; check that each has the same \`voters\`, and a \`storage\` of its own, such as a file that no other one uses: their logs say what they lack`;
  }
  return NO_SERVER;
}

/** Says why no owner of the key has answered. */
function whyNoAnswer(
  { node, isMissing, line, previous, doubts }: WaitingCall,
  { entry, others, lack, absent, freeze, lacksServer }: Situation,
): string {
  if (freeze) return describeFreeze(freeze);
  if (lacksServer) return NO_OWNER;
  const start = absent.length > 0 ? `; start ${listed(absent)}` : "";
  const hint = `and have not lost their disks${start}`;
  if (others !== "") return withoutObjects(others);
  if (lack !== null) return missingServers(lack);
  if (!entry || entry.owner === "") {
    return `the key has no owner; check that a majority of its replicas run, ${hint}`;
  }
  const owner = nodeOf(entry.owner);
  if (isMissing) {
    return `the class of node "${owner}" has no such method; start it with this version of the application, or give the two classes different names in node.use()`;
  }
  if (node === "" && previous) {
    return `it has waited behind an earlier call of ${previous.method}() on this key`;
  }
  if (node === "" && doubts === 0 && line?.isSending) {
    return `it has waited behind other calls of this node, as node "${owner}" or its storage answers too slowly`;
  }
  if (node === "") {
    return `node "${owner}" owns the key, but cannot execute the call; check that a majority of its replicas run, ${hint}`;
  }
  const runs =
    "the method still runs there, perhaps as that node or its storage is overloaded, or as it calls `exclusive` inside `exclusive`";
  return entry.copies.every((host) => nodeOf(host) === node)
    ? `node "${node}" has not answered: ${runs}`
    : `node "${node}" has not answered: check that a majority of the replicas of the key run, ${hint}. Otherwise, ${runs}`;
}

function withoutObjects(nodes: string): string {
  return `these nodes run without these objects: ${nodes}; start them with this version of the application`;
}

/** Says what voters wait for that have never been in the cluster together. */
export function firstStart(
  voters: readonly string[],
  absent: readonly string[],
): string {
  return `the first start needs all ${voters.length} voters: start ${
    listed(absent)
  }`;
}

function missingServers({ missing }: Lack): string {
  return `too few of the servers that decide on the key are in the cluster; start ${
    listed(missing)
  }`;
}

/** Returns the end of the message of a timeout: a sentence about a damaged file of this node, or "". */
export function damageNote(scope: Pick<Scope, "id">): string {
  const [damage] = internalsOf(scope).node.damagedFiles.values();
  return damage ? `. A possible cause is that ${damage}` : "";
}
