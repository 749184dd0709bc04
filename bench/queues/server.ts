/**
 * A node with a queue. Its arguments are a URL of PostgreSQL or the path of a file,
 * the secret, and its role. It also runs on 0.4.0.
 */
import { createNode, exitOnSignal } from "@devts/devts";
import { backup } from "@devts/devts/backup";
import {
  type JobInput,
  jobs,
  type JobsOptions,
  type Work,
} from "@devts/devts/jobs";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { collectGarbage, now, pause, quiet, serve } from "../harness/serve.ts";

type Mail = { readonly to: string; readonly template: string };

const BATCH = 1_000;
const DAY = 86_400_000;
/** Time after which a long command reports its progress, in ms. */
const PROGRESS = 60_000;

/** The options of the job at a position, for each kind of backlog. */
const SHAPES: Readonly<
  Record<string, (n: number) => Omit<JobInput<Mail>, "data">>
> = {
  plain: () => ({}),
  ids: () => ({ id: crypto.randomUUID() }),
  reminders: () => ({
    id: crypto.randomUUID(),
    delay: DAY * (1 + Math.random()),
  }),
  "one-key": () => ({ key: "tenant" }),
  "many-keys": (n) => ({ key: `user ${n}` }),
  finished: () => ({}),
  // Two for each key. `ratePerKey` blocks the second.
  waking: (n) => ({ key: `tenant ${Math.ceil(n / 2)}` }),
};

/** The options of the roles that do not have the defaults. */
const OPTIONS: Readonly<Record<string, JobsOptions>> = {
  // The finished jobs of many turns would make a short queue long.
  short: { keep: 1_000 },
  finished: { keep: DAY },
  waking: { ratePerKey: { limit: 1, window: DAY } },
  // With its clock, the window has passed for all keys.
  woken: { ratePerKey: { limit: 1, window: DAY } },
};

const [place = "", secret = "", role = ""] = Deno.args;
if (role === "woken") {
  const { now } = Date;
  Date.now = () => now() + 2 * DAY;
}
const storage = !place.startsWith("postgres")
  ? sqlite(place)
  : postgres(place, role === "client" ? { callOnly: true } : {});
const node = createNode({ cluster: "bench", secret, storage, logger: quiet });
const mails = node.use(
  "mails",
  jobs<Mail>(OPTIONS[role] ?? {}),
);
exitOnSignal(node);
await node.start({ listen: "tcp://127.0.0.1:0" });

let added = 0;
let longest = 0;
let isProbing = false;
let peak = 0;
let promoted: Promise<number> | undefined;
let sampler: ReturnType<typeof setInterval> | null = null;

function mailTo(n: number): Mail {
  return { to: `user${n}@example.com`, template: "newsletter" };
}

/** Returns the memory that is in use after a collection, in MiB. */
function memory(): number {
  collectGarbage();
  const { heapUsed, external } = Deno.memoryUsage();
  return (heapUsed + external) / 2 ** 20;
}

/** Resolves to the time that a call takes, in ms. */
async function timeOf(call: () => Promise<unknown>): Promise<number> {
  const start = now();
  await call();
  return now() - start;
}

/** Makes the calls of a web server, one after the other. */
async function probe(): Promise<void> {
  const timed = async (call: () => Promise<unknown>): Promise<void> => {
    const time = await timeOf(call);
    longest = Math.max(longest, time);
  };
  while (isProbing) {
    const id = crypto.randomUUID();
    await timed(() => mails.add(mailTo(0), { id, delay: DAY }));
    await timed(() => mails.get(id));
    await timed(() => mails.cancel(id));
    await timed(() => mails.stats());
    await pause(20);
  }
}

await serve({
  stats: async () => ({ ...await mails.stats(), paused: 0 }),
  memory: () => ({
    memory: memory(),
    resident: Deno.memoryUsage().rss / 2 ** 20,
  }),
  async add(args) {
    const shape = SHAPES[args.text("shape")];
    if (!shape) throw new TypeError(`Use one of ${Object.keys(SHAPES)}`);
    for (let left = args.number("count"); left > 0; left -= BATCH) {
      await mails.addMany(Array.from({ length: Math.min(left, BATCH) }, () => ({
        data: mailTo(++added),
        ...shape(added),
      })));
    }
    return { count: args.number("count") };
  },
  /** Returns the number of jobs that ran. The worker takes a few more before it stops. */
  async run(args) {
    const wanted = args.number("count");
    let count = 0;
    const { promise, resolve } = Promise.withResolvers<void>();
    {
      await using _: Work = mails.work(
        () => void (++count === wanted && resolve()),
        { concurrency: 50 },
      );
      await promise;
    }
    return { count };
  },
  /** Starts to sample the memory, or stops that and returns its peak. Its collections take CPU time. */
  peak() {
    const result = { memory: Math.max(peak, memory()) };
    peak = 0;
    if (sampler === null) {
      sampler = setInterval(() => peak = Math.max(peak, memory()), 2_000);
    } else {
      clearInterval(sampler);
      sampler = null;
    }
    return result;
  },
  work(args) {
    const time = args.number("time");
    mails.work(() => pause(time), { concurrency: 50 });
    return {};
  },
  /** Adds a job with a key of its own, and waits for it behind the backlog. */
  async pass() {
    const start = now();
    await using _: Work = mails.work((_, { key }) =>
      pause(key === "other" ? 0 : 100)
    );
    await mails.result(
      await mails.add(mailTo(0), {
        key: "other",
        priority: Number(role === "woken"),
      }),
    );
    return { time: now() - start };
  },
  /** Promotes all jobs. Returns the number of those that are left after a while, so call it until that is 0. */
  async promote() {
    await Promise.race([promoted ??= mails.promoteAll(), pause(PROGRESS)]);
    return { left: (await mails.stats()).delayed };
  },
  /** Returns the longest of the calls that an application or a dashboard makes for single jobs and pages. */
  async calls() {
    const id = crypto.randomUUID();
    const times = [
      await timeOf(() => mails.add(mailTo(0), { id, delay: DAY })),
      await timeOf(() =>
        mails.add(mailTo(1), { id, delay: DAY, replace: true })
      ),
      await timeOf(() => mails.get(id)),
      await timeOf(() => mails.cancel(id)),
      await timeOf(() => mails.stats()),
    ];
    for (const state of ["ready", "delayed", "done"] as const) {
      times.push(
        await timeOf(() => Array.fromAsync(mails.list(state, { limit: 100 }))),
      );
    }
    return { longest: Math.max(...times) };
  },
  async backup(args) {
    await backup(node, args.text("path"));
    return {};
  },
  /** Returns the longest call since the last such command. */
  probe() {
    const result = { longest };
    longest = 0;
    if (!isProbing) {
      isProbing = true;
      probe().catch((error) => quiet.error(String(error)));
    }
    return result;
  },
});
