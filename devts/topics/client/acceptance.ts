/**
 * Checks a message from SQL or from the command line. It is refused if running nodes have schemas, and none of these
 * accepts it. So it does not matter which node handles it.
 */
import type { Scope } from "@devts/node";
import { internalsOf, reasonOf, shape, stringUpTo } from "@devts/node/internal";
import { type Content, MAX_SQL_TRACE, type Original } from "../sql_messages.ts";
import type { MessageEncoder } from "./encoder.ts";

/** Time that other nodes have to check a message, in ms. */
const ASK_TIMEOUT = 2_000;

/** The request to the nodes that have a schema. */
export interface AcceptEvents {
  /** Returns the content for an original, or why the schema of the node refuses it. */
  accept(original: Original): Content | string;
}

/** Checks messages for other nodes, if this one has a schema. */
export function offerSchema(
  scope: Scope<AcceptEvents>,
  encoder: MessageEncoder,
): void {
  if (!encoder.hasSchema) return;
  scope.on("accept", (original) => answerTo(original, encoder));
}

/**
 * Resolves to the content for an original. `what` starts the message of an error.
 *
 * @throws {TypeError} If it is refused.
 */
export async function accepted(
  scope: Scope<AcceptEvents>,
  encoder: MessageEncoder,
  original: Original,
  what = "",
): Promise<Content> {
  const own = encoder.hasSchema ? answerTo(original, encoder) : undefined;
  if (isAccepted(own)) return own;
  const other = await askOthers(scope, original).catch(() => undefined);
  const answer = other ?? own ?? answerTo(original, encoder);
  if (typeof answer === "string") throw new TypeError(what + answer);
  return answer;
}

/** Resolves to the first acceptance, or else to the first refusal, or to `undefined` if no node answers. */
async function askOthers(
  scope: Scope<AcceptEvents>,
  original: Original,
): Promise<Content | string | undefined> {
  const internals = internalsOf(scope);
  if (!scope.members.keys().some((id) => internals.handles(id, "accept"))) {
    return undefined;
  }
  let refusal: string | undefined;
  const options = { timeout: ASK_TIMEOUT };
  for await (const { data } of scope.requestMany("accept", original, options)) {
    if (isAccepted(data)) return data;
    if (typeof data === "string") refusal ??= data;
  }
  return refusal;
}

function answerTo(
  original: Original,
  encoder: MessageEncoder,
): Content | string {
  try {
    return encoder.fromOriginal(original);
  } catch (error) {
    return reasonOf(error);
  }
}

const isAccepted = shape<Content>({
  data: (value) => value instanceof Uint8Array,
  trace: stringUpTo(MAX_SQL_TRACE),
});
