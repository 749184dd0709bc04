/** Says at the command line why a cluster cannot be joined. */

/** Advice for a cluster that has replaced a layer. */
export const USE_LAYERS =
  "pass --layers FILE, a module that exports the application's transport, router, codec and plugins";

/** Replaces errors that advise applications by advice for people at the command line. */
const ADVICE: readonly (readonly [error: RegExp, advice: string])[] = [
  [
    /; create this node .*/,
    ": pass the secret of the cluster with --secret FILE, or set CLUSTER_SECRET",
  ],
  [
    /it has another secret than this node.*/,
    "it has another secret, or belongs to another cluster: check --secret and --cluster, or CLUSTER_SECRET",
  ],
  [/(WebSocket), and .*/, "$1: pass --secret FILE"],
  [/; pass `secret` .*/, ": pass --secret FILE, or listen on 127.0.0.1"],
  [
    /run both as one user.*/,
    "run the command as the user of the server, or as root",
  ],
  [/(already in use).*/, "$1: choose another port"],
  [
    / it may have another secret, or none.*/,
    " it does not encrypt, so omit --secret, or it is no node of devts",
  ],
  [
    /this node belongs to cluster .* it to cluster ("[^"]*").*/,
    "it belongs to another cluster: use --cluster $1",
  ],
  [
    /this node's router is ".*", its "nats".*/,
    "it uses NATS: use --join nats://HOST:4222",
  ],
  [
    /this node's router is ".*", its "(peer|hop|path|map|gossip)"/,
    "it uses another router: use --router $1",
  ],
  [
    /this node's (router|membership) is ".*", its (".*")/,
    `it uses the $1 $2: ${USE_LAYERS}`,
  ],
  [
    /this node's data has the format ".*", its (".*")/,
    `it uses the codec $1: ${USE_LAYERS}`,
  ],
  [
    /(refused|timed out|unreachable|No route to host)( \(os error \d+\))?$/,
    "$1: check --join, and that a node listens there",
  ],
  [
    /connect (ECONNREFUSED|ETIMEDOUT|EHOSTUNREACH|ENETUNREACH).*/,
    "no answer ($1): check --join, and that a node listens there",
  ],
  [
    /(failed to lookup address|getaddrinfo).*/,
    "this host name does not exist: check --join",
  ],
  [
    /the transport of this node knows.*/,
    `use "tcp://HOST:PORT" or "ws://…", or ${USE_LAYERS}`,
  ],
];

/** Returns the message of an error, with advice for the command line. */
export function advised(error: unknown): string {
  // A dial through the database has the words of the handshake, in which the command is the dialer.
  const text = (error instanceof Error ? error.message : String(error))
    .replace(/the dialer's(.*)the acceptor's/, "this node's$1its");
  for (const [pattern, advice] of ADVICE) {
    if (pattern.test(text)) return text.replace(pattern, advice);
  }
  return text.startsWith("Cannot join") && !text.includes(USE_LAYERS)
    ? `${text}\nIf the cluster has replaced a layer, ${USE_LAYERS}`
    : text;
}
