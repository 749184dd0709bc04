/** The template `jobs`: a durable queue, and a web server that adds jobs to it. */
import { CLUSTER_FILE, SERVERS } from "./servers.ts";
import type { Template } from "./template.ts";

/** A queue of jobs. */
export const JOBS: Template = {
  about: "a queue of jobs, with a web server that takes them",
  start: `In another terminal, add a job, and look at it with the printed id:

\`\`\`sh
curl -d '{ "data": "the text" }' http://127.0.0.1:8000/jobs/texts
curl http://127.0.0.1:8000/jobs/texts/ID
\`\`\``,
  servers: SERVERS,
  files: {
    "cluster.ts": CLUSTER_FILE,
    "main.ts": `import { createServer } from "node:http";
import process from "node:process";
import { gateway } from "@devts/devts/gateway";
import { jobs } from "@devts/devts/jobs";
import { node, start } from "./cluster.ts";
import { countWords } from "./work.ts";

const texts = node.use("texts", jobs<string, number>());
texts.work(countWords);

const api = gateway({
  // Everybody is the same guest, and shares its limits. Return the logged-in user here, or null.
  authorize: () => "guest",
  jobs: {
    texts: { jobs: texts, add: (_user, text) => typeof text === "string" },
  },
});

const port = Number(process.env.PORT ?? process.argv[2] ?? 8000);
await start();
createServer(api.node).listen(port, process.env.HOST ?? "127.0.0.1");
console.log(\`Takes jobs at http://127.0.0.1:\${port}/jobs/texts\`);
`,
    "work.ts": `import type { JobContext } from "@devts/devts/jobs";

/**
 * Does a job. If this throws, or the process ends, the job runs again with the same id: so make the
 * work idempotent.
 */
export async function countWords(
  text: string,
  { id, signal }: JobContext,
): Promise<number> {
  signal.throwIfAborted();
  console.log(\`counts the words of job \${id}\`);
  return await Promise.resolve(text.split(/\\s+/).filter(Boolean).length);
}
`,
    "jobs_test.ts": `import assert from "node:assert/strict";
import { test } from "node:test";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { memoryStorage } from "@devts/devts/storage";
import { countWords } from "./work.ts";

test("the queue counts words", async () => {
  const storage = memoryStorage();
  const node = createNode({ cluster: "test", storage, logLevel: "none" });
  const texts = node.use("texts", jobs<string, number>());
  texts.work(countWords);
  const id = await texts.add("one two  three");
  assert.equal(await texts.result(id), 3);
  await node.close();
});
`,
  },
};
