/** Servers of `workflows_program.ts`, and the ledger of all steps that they have executed. */
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { Server } from "./postgres_fleet.ts";
import type { Execution, Settings } from "./workflows_program.ts";

export const PROGRAM: URL = new URL("./workflows_program.ts", import.meta.url);
const ON_DENO: readonly string[] = [
  ...[Deno.execPath(), "run", "-A", "--no-check", "--config"],
  ...[new URL("deno.json", ROOT).pathname, PROGRAM.pathname],
];

export class WorkflowFleet extends AsyncDisposableStack {
  readonly folder: string;
  /** The ids of the runs. */
  readonly ids: readonly string[];
  readonly #secret = encodeSecret(createSecret());
  readonly #servers: Server[] = [];
  /** The executions of each run in their order, up to a position in the ledger. */
  readonly #executions = new Map<string, Execution[]>();
  #position = 0;

  constructor(runs: number) {
    super();
    this.folder = this.adopt(
      Deno.makeTempDirSync(),
      (folder) => Deno.remove(folder, { recursive: true }),
    );
    this.ids = Array.from({ length: runs }, (_, n) => `run ${n}`);
    Deno.writeTextFileSync(`${this.folder}/ledger`, "");
  }

  /** The logs of all servers. */
  get log(): string {
    return this.#servers.map(({ log }) => log.slice(-2_000)).join("\n");
  }

  /** Starts a server, and resolves once it is ready. */
  async start(settings: Partial<Settings>, command = ON_DENO): Promise<Server> {
    const ledger = `${this.folder}/ledger`;
    const all = { secret: this.#secret, ledger, first: "charge", ...settings };
    const server = this.use(new Server([...command, JSON.stringify(all)]));
    this.#servers.push(server);
    await server.ask("owned");
    return server;
  }

  /** Returns the executions of each run so far. */
  executions(): ReadonlyMap<string, readonly Execution[]> {
    const rest = Deno.readFileSync(`${this.folder}/ledger`).subarray(
      this.#position,
    );
    const whole = rest.subarray(0, rest.lastIndexOf(10) + 1);
    this.#position += whole.length;
    for (
      const line of new TextDecoder().decode(whole).split("\n").slice(0, -1)
    ) {
      const one: Execution = JSON.parse(line);
      const before = this.#executions.get(one.run);
      if (before) before.push(one);
      else this.#executions.set(one.run, [one]);
    }
    return this.#executions;
  }

  /** Resolves once each run has begun a step that it had not begun before, other than its first one. */
  async progress(): Promise<void> {
    const reached = (id: string): number =>
      this.#executions.get(id)?.at(-1)?.n ?? 0;
    this.executions();
    const before = this.ids.map(reached);
    await eventually(() => {
      this.executions();
      return this.ids.every((id, at) => reached(id) > (before[at] ?? 0));
    }).catch((cause) => {
      throw new Error(`Some runs make no progress:\n${this.log}`, { cause });
    });
  }

  /** Returns the number of executions that have repeated an interrupted one. */
  interrupted(): number {
    return [...this.executions().values()].reduce(
      (sum, all) => sum + all.length - new Set(all.map(({ n }) => n)).size,
      0,
    );
  }

  /** Ends all runs, and returns how their executions contradict their results. */
  async violations(through: Server): Promise<string[]> {
    const ends = [await through.ask("end", ...this.ids)].flat();
    const executions = this.executions();
    const keys = new Set<string>();
    return this.ids.flatMap((id, at) => {
      const [results, all] = [[ends[at]].flat(), executions.get(id) ?? []];
      const missing = results.filter((result, n) =>
        !all.some((one) => one.n === n && one.result === result)
      );
      return [
        ...missing.map(() => `${id} has a result that no step has returned`),
        ...all.flatMap(({ n, key, saw }, place) => {
          const last = all[place - 1];
          const isKeyRight = last?.n === n ? last.key === key : !keys.has(key);
          keys.add(key);
          return [
            last && last.n > n && "was repeated after it had completed",
            n > 0 && saw !== results[n - 1] &&
            "rests on a result that was lost",
            !isKeyRight && "has the wrong key",
          ].flatMap((text) => text ? [`step ${n} of ${id} ${text}`] : []);
        }),
      ];
    });
  }
}
