/** Runs the processes of `tiers.ts`, and uses its web tier as a client does. */
import { createSecret, encodeSecret } from "@devts/devts/protocol/secret";
import { z } from "zod";
import { linesOf } from "../lib/lines.ts";
import { type Process, start } from "./_process.ts";

/** Time in which workers must do their work, in ms. */
const PATIENCE = 120_000;

const pause = (): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, 50));

/** Where a process runs. */
export interface Place {
  /** Its `DATABASE_URL`. */
  readonly url: string;
  /** A command that runs it, such as `ip netns exec NAME`. It must `exec`, so that signals arrive. */
  readonly through?: readonly string[];
  /** The address at which a web server listens, and the test reaches it. @default {"127.0.0.1"} */
  readonly host?: string;
  /** Further environment variables. `CLUSTER_LISTEN` is a free port on loopback unless it is set, also to "". */
  readonly env?: Readonly<Record<string, string>>;
}

/** The status and the JSON of a response. */
export interface Answer {
  readonly status: number;
  readonly body: Readonly<Record<string, unknown>>;
}

/** A watch of a cart. Disposing ends it. */
export interface CartWatch extends AsyncDisposable {
  /** The last state with the events since; `null` before the first state. */
  readonly items: readonly string[] | null;
}

/** Returns the work that a process has done, such as `job ada`. */
export function ranBy({ lines }: Process): string[] {
  return lines.flatMap((line) => /^ran (.*)/.exec(line)?.[1] ?? []);
}

/** A web server. */
export class Web {
  constructor(readonly process: Process, readonly origin: string) {}

  /** Calls the object of a cart. */
  addToCart(cart: string, item: string): Promise<Answer> {
    return this.#send(`/objects/carts/${cart}/add`, [item]);
  }

  /** Adds a job, publishes a message and starts a run. Resolves to the work that they cause. */
  async submit(data: string): Promise<string[]> {
    for (const path of ["/jobs/mails", "/topics/visits", "/workflows/orders"]) {
      const { status, body } = await this.#send(path, { data });
      if (status < 300) continue;
      throw new Error(`${path} answers ${status}: ${JSON.stringify(body)}`);
    }
    return ["job", "consumer", "step charge", "step ship"]
      .map((kind) => `${kind} ${data}`);
  }

  /** Watches a cart, and connects again whenever the stream ends or fails. */
  watch(cart: string): CartWatch {
    const stop = new AbortController();
    const { signal } = stop;
    let items: string[] | null = null;
    const read = async (): Promise<void> => {
      const url = `${this.origin}/objects/carts/${cart}/events`;
      const { body } = await fetch(url, { signal });
      let event = "";
      for await (const line of body ? linesOf(body) : []) {
        const [, field, value = ""] = /^(\w+): (.*)/.exec(line) ?? [];
        if (field === "event") event = value;
        if (field !== "data") continue;
        const data: unknown = JSON.parse(value);
        if (event === "start") items = z.array(z.string()).parse(data);
        if (event === "event") items?.push(z.string().parse(data));
      }
    };
    const ended = (async () => {
      while (!signal.aborted) {
        await read().catch(() => {});
        await pause();
      }
    })();
    return {
      get items() {
        return items;
      },
      async [Symbol.asyncDispose]() {
        stop.abort();
        await ended;
      },
    };
  }

  async #send(path: string, data: unknown): Promise<Answer> {
    const response = await fetch(this.origin + path, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(data),
    });
    const body = z.record(z.string(), z.unknown()).parse(await response.json());
    return { status: response.status, body };
  }
}

/** The processes of one cluster. Disposing kills them. */
export class Tiers implements AsyncDisposable {
  /** The `CLUSTER_SECRET` of all. */
  readonly secret: string = encodeSecret(createSecret());
  /** All that were started, also those that have exited. */
  readonly webs: Web[] = [];
  readonly workers: Process[] = [];
  readonly #processes: Process[] = [];

  /** The output of all processes, for the message of an assertion. */
  get log(): string {
    return this.#processes.map(({ lines }) => lines.join("\n")).join("\n--\n");
  }

  /** Resolves once a new web server answers requests. */
  async startWeb(place: Place): Promise<Web> {
    const process = this.#start("web", place);
    const [, port] = await process.line(/^web is ready on port (\d+)/);
    const web = new Web(process, `http://${place.host ?? "127.0.0.1"}:${port}`);
    this.webs.push(web);
    return web;
  }

  /** Resolves once a new worker is ready. */
  async startWorker(place: Place): Promise<Process> {
    const process = this.#start("worker", place);
    this.workers.push(process);
    await process.line(/^worker is ready/);
    return process;
  }

  /** Resolves once the workers have done all of some work. */
  async done(work: readonly string[]): Promise<void> {
    const missing = (): string[] => {
      const ran = new Set(this.workers.flatMap(ranBy));
      return work.filter((one) => !ran.has(one));
    };
    const end = performance.now() + PATIENCE;
    while (missing().length > 0) {
      if (performance.now() > end) {
        throw new Error(`No worker ran ${missing()}:\n${this.log}`);
      }
      await pause();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const process of this.#processes) await process[Symbol.asyncDispose]();
  }

  #start(
    tier: string,
    { url, through = [], host = "127.0.0.1", env }: Place,
  ): Process {
    const process = start("apps/tiers.ts", [tier], {
      permissions: ["-A", "--no-check"],
      through,
      env: {
        DATABASE_URL: url,
        CLUSTER_SECRET: this.secret,
        CLUSTER_LISTEN: "tcp://127.0.0.1:0",
        HOST: host,
        PORT: "0",
        ...env,
      },
    });
    this.#processes.push(process);
    return process;
  }
}

/** Ends a process with a signal, and resolves to its exit code. */
export async function stop(
  process: Process,
  signal: "SIGTERM" | "SIGKILL",
): Promise<number> {
  process.kill(signal);
  return (await process.status).code;
}
