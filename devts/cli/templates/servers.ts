/** What the templates have in common that store data. */

/** `cluster.ts`: a node, and where its data is. */
export const CLUSTER_FILE = `import process from "node:process";
import { createNode, exitOnSignal } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";

const { DATABASE_URL: url, DATA: file, VOTERS } = process.env;
const { NODE_ID: id, CLUSTER_SECRET: secret } = process.env;
const { CLUSTER_LISTEN: listen, CLUSTER_JOIN: join } = process.env;
const voters = VOTERS?.match(/[^\\s,]+/g) ?? undefined;

if (url && file) console.warn("DATA is not used, as DATABASE_URL is set");
if (join && !url && !voters) {
  throw new Error(
    "Cannot use CLUSTER_JOIN: servers share their data only with DATABASE_URL or VOTERS",
  );
}

/** This process in the cluster. Its data is in PostgreSQL, or else in a file. */
export const node = createNode({
  cluster: "app",
  storage: url ? postgres(url) : sqlite(file || "data.db"),
  voters,
  ...(id && { id }),
  ...(secret && { secret }),
});
exitOnSignal(node, { timeout: 8_000 });

/** Finds the other servers, and waits until the data is ready. */
export function start(): Promise<void> {
  const address = voters && "tcp://127.0.0.1:9000";
  return node.start({ listen: listen || address, join });
}
`;

/** How to run such a project on several servers, for its README. */
export const SERVERS =
  `One process keeps its data in \`data.db\`, or in the file that \`DATA\` names. Any
number of servers can share PostgreSQL. Each needs these environment variables:

- \`DATABASE_URL\`: the URL of the database
- \`CLUSTER_SECRET\`: a secret, the same for all

Without PostgreSQL, three servers can replicate their files. Each needs
\`CLUSTER_SECRET\` and:

- \`VOTERS\`: the names of all three, such as \`a b c\`
- \`NODE_ID\`: its own name
- \`CLUSTER_LISTEN\`: its own address, such as \`tcp://10.0.0.7:9000\`
- \`CLUSTER_JOIN\`: the addresses of the others, separated by spaces
`;
