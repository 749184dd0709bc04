/**
 * Diaries that are written, trimmed, erased and followed while servers crash, drain and pause, and while the database
 * loses commits. Each seed chooses a storage. Contains no tests.
 */
import { LogError } from "../api/errors.ts";
import { LONG } from "./layout.ts";
import { type Diaries, type Parts, World } from "./_world.ts";

const STORAGES = [null, ["a"], null, ["a", "b", "c"]] as const;
const KEYS = ["0", "1", "2", "3", "4", "5"];
/** Keys that have followers, and those that are never erased. */
const FOLLOWED = KEYS.slice(0, 3);
const LASTING = ["0", "3"];
const STEPS = 60;

/** The outcome of a run. */
export interface Report {
  /** The rules that were broken. */
  readonly problems: readonly string[];
  /** Number of entries that followers have got. */
  readonly read: number;
}

/** Follows a key, and checks that each note continues the history that it has seen. */
class Follower {
  /** The `id` of the last note; `null` if it has begun again, and got none since. */
  last: number | null = null;
  count = 0;
  /** `true` if the history of the key may be replaced. */
  mayDiverge: boolean;
  readonly key: string;

  constructor(key: string) {
    this.key = key;
    this.mayDiverge = !LASTING.includes(key);
  }

  async run(
    diaries: Diaries,
    signal: AbortSignal,
    problems: string[],
  ): Promise<void> {
    const { key } = this;
    for (let after: string | undefined; !signal.aborted;) {
      try {
        for await (const entry of diaries.read(key, { after, signal })) {
          const { position, id, before } = entry.data;
          if (
            position !== entry.position || before !== (this.last ?? before) ||
            id < 0
          ) {
            problems.push(
              `a reader of ${key} gets note ${id} after ${this.last}`,
            );
          }
          this.last = id;
          after = entry.cursor;
          // It also resumes from cursors.
          if (++this.count % 23 === 0) break;
        }
      } catch (error) {
        if (signal.aborted) return;
        const isAllowed = error instanceof LogError &&
          (error.reason === "trimmed" || this.mayDiverge);
        if (!isAllowed) return void problems.push(`${error}`);
        after = undefined;
        this.last = null;
      }
    }
  }
}

/** Runs one seed. */
export async function simulate(parts: Parts, seed: number): Promise<Report> {
  const voters = STORAGES[seed % STORAGES.length] ?? null;
  const world = new World(parts, voters, seed);
  const { clock, database, problems } = world;
  const servers = voters ?? ["a", "b"];
  await world.start(...servers, "client");
  const { diaries } = world.get("client");
  const { random } = world.network.machine("script");
  const below = (count: number): number => Math.floor(random() * count);
  const pick = (all: readonly string[]): string => all[below(all.length)] ?? "";
  const stop = new AbortController();
  const followers = FOLLOWED.map((key) => new Follower(key));
  const work: Promise<unknown>[] = followers.map((one) =>
    one.run(diaries, stop.signal, problems)
  );
  const calls: Promise<unknown>[] = [];
  const call = (made: Promise<unknown>): void =>
    void calls.push(made.catch((error) => problems.push(`${error}`)));
  let id = 1;
  const write = (key: string, count: number, length: number): void => {
    call(diaries.get(key).write(id, count, length));
    id += count;
  };
  const restart = async (isClean: boolean): Promise<void> => {
    const server = pick(servers);
    if (isClean) await world.drain(server);
    else world.crash(server);
    await clock.pass(below(3_000));
    await world.start(server);
  };

  let backup = database.contents.copy();
  for (let step = 0; step < STEPS; step++) {
    const key = pick(KEYS);
    const diary = diaries.get(key);
    const kind = below(20);
    if (kind < 6) write(key, 1 + below(3), below(100));
    else if (kind < 9) write(key, 10 + below(30), 10_000);
    else if (kind < 11) call(diary.keep(below(20)));
    else if (kind < 13) call(diary.regret(kind === 11));
    else if (kind < 14) call(diary.remind(5_000 + below(10_000)));
    else if (kind < 16 && !LASTING.includes(key)) {
      call(
        kind === 14 ? diary.erase() : diary.rewrite((id += 60) - 60, 60, 5_000),
      );
    } else if (kind === 16) backup = database.contents.copy();
    else if (kind === 17 && seed % STORAGES.length === 2) {
      await world.settle(Promise.all(calls));
      for (const one of followers) one.mayDiverge = true;
      database.contents = backup.copy();
      // A node notices the loss at its next commit.
      for (const key of KEYS) write(key, 5, 0);
    } else if (kind >= 18) {
      // The server fails while it commits these.
      for (const key of FOLLOWED) write(key, 1, 0);
      await clock.pass(below(8));
      await restart(below(3) === 0);
    }
    await clock.pass(below(10) === 0 ? 7_000 : below(30));
  }

  // In most runs, the servers now crash during their sweeps.
  for (const key of KEYS) write(key, 30, 10_000);
  for (const key of KEYS) call(diaries.get(key).remind(20_000));
  await world.settle(Promise.all(calls));
  await clock.pass(below(2) * 7_000);
  const held = await world.settle(
    Promise.all(KEYS.map((key) => diaries.get(key).held())),
  );
  if (servers.length < 3 && Math.max(...held) > 2 * LONG) {
    problems.push(`an owner holds ${Math.max(...held)} bytes of entries`);
  }
  await world.settle(
    Promise.all(
      KEYS.map((key) =>
        LASTING.includes(key)
          ? diaries.get(key).keep(3)
          : diaries.get(key).erase()
      ),
    ),
  );
  const isCrashed = below(4) > 0;
  for (const server of isCrashed ? servers : []) world.crash(server);
  if (isCrashed) await world.start(...servers);
  await clock.pass(12_000);

  const { entries, keys } = await world.stored("client");
  if (`${keys}` !== `${LASTING}`) problems.push(`the keys ${keys} have data`);
  if (!voters && entries !== 3 * LASTING.length) {
    problems.push(`the database has ${entries} entries`);
  }
  await clock.pass(20_000);
  for (const key of KEYS) {
    if (await world.settle(diaries.get(key).hasReminder())) {
      problems.push(`the alarm of ${key} is lost`);
    }
  }
  for (const { key, last } of followers) {
    const summary = await world.settle(diaries.get(key).summary());
    if ((last ?? 0) !== summary.last) {
      problems.push(
        `a reader of ${key} stays at note ${last}, not ${summary.last}`,
      );
    }
  }
  stop.abort();
  await world.settle(Promise.all(work));
  return {
    problems,
    read: followers.reduce((sum, { count }) => sum + count, 0),
  };
}
