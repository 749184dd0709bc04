/** Finds the cluster of a development server, so that commands beside it need no options. */
import { commandId, NO_CLUSTER, reasonOf } from "@devts/node/internal";
import { v1 } from "@devts/protocol/v1";
import { tcp } from "@devts/transport/tcp";
import { tooOld } from "../compose/runtime.ts";

/** The address at which `node.start()` listens by default. */
export const DEFAULT_ADDRESS = "tcp://127.0.0.1:7946";

/** The introduction of a command that only asks. A server compares the cluster before all else. */
const ASKER = {
  cluster: NO_CLUSTER,
  id: commandId("00000000"),
  incarnation: 0,
  format: "none",
  addresses: [],
  meta: new Uint8Array(),
  maxMessage: 4_096,
};

/**
 * Returns the name of a server's cluster. A server without a secret states it when it refuses a
 * node of another cluster. One with a secret does not answer unauthenticated peers.
 *
 * @param timeout Time limit in ms.
 * @throws {Error} If the server does not state it.
 */
export async function clusterAt(
  address: string,
  timeout: number,
): Promise<string> {
  const signal = AbortSignal.timeout(timeout);
  const failure = (why: string): Error =>
    new Error(
      `Cannot ask "${address}" for its cluster: ${
        signal.aborted ? "it does not answer" : why
      }`,
    );
  if (!("withResolvers" in Promise)) throw failure(tooOld());
  const connection = await tcp().connect(address, { signal }).catch((error) => {
    throw failure(reasonOf(error).replace(/^Cannot connect to "[^"]*": /, ""));
  });
  const close = (): Promise<void> => connection.close(new Error("has asked"));
  signal.addEventListener("abort", close);
  const answer = await v1()
    .introduce(connection, {
      role: "dialer",
      self: () => ASKER,
      admit: () => null,
    })
    .catch(() => null);
  signal.removeEventListener("abort", close);
  await close();
  const detail = answer && "refusal" in answer ? answer.refusal.detail : "";
  const [, name] = /, the acceptor to cluster "(.+)"$/.exec(detail) ?? [];
  if (name !== undefined) return name;
  throw failure("it has a secret or a key, or is no node of devts");
}
