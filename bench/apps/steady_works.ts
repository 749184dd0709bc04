/** The workloads of `bench:apps` that add jobs at a steady rate, as most applications do. */
import { sql } from "../../tests/harness/_postgres.ts";
import { wakeUpsOf } from "../harness/processes.ts";
import { now, pause } from "../harness/serve.ts";
import { processed, singleJobs } from "./job_works.ts";
import { cpuSince, cpuTimes } from "./measure.ts";
import { type Servers, sumOf } from "./servers.ts";
import type { Work } from "./work.ts";

/** Time in which all servers get their schedule, in ms. */
const NOTICE = 100;
/** Unmeasured load before the first turn and before each later one, as a multiple of the turn. */
const FIRST_LEAD = 1.5;
const LEAD = 0.25;

/** Three servers at three rates, and ten servers. */
export const STEADY_WORKS: readonly Work[] = [
  steady("steady-500", "three", 500),
  steady("steady-50", "three", 50),
  steady("steady-5", "three", 5),
  steady("steady-ten", "ten", 20),
];

/** The servers that an earlier workload has warmed up. */
const warmed = new WeakSet<Servers>();

function steady(name: string, size: string, rate: number): Work {
  const isQuiet = rate <= 50;
  const interval = 1_000 / rate;
  return {
    name,
    title: `job at ${rate} a second, ${size} servers`,
    figure: "CPU",
    groups: ["steady"],
    warmUp: 30_000,
    warmUpTime: 20_000,
    pace: rate * (isQuiet ? 10 : 4),
    isQuiet,
    isSteady: true,
    async prepare(running, stack, setup) {
      const { servers, postgres } = running;
      const rush = await singleJobs(servers, stack, "application");
      const isWarm = warmed.has(servers);
      warmed.add(servers);
      const isOwn = setup.startsWith("devts");
      const messages = (): Promise<number> =>
        sumOf(isOwn ? servers : [], "messages");
      const wakeUps = (): number =>
        servers.reduce((sum, { pid }) => sum + wakeUpsOf(pid), 0);
      const all = { jobs: 0, messages: 0, wakeUps: 0 };
      return async (count, isWarmUp) => {
        if (isWarmUp) return isWarm ? {} : await rush(count);
        const isFirst = all.jobs === 0;
        // Autovacuum would charge the dead rows of a higher rate to these few jobs.
        if (isFirst && isQuiet && postgres) await sql(postgres.url, "vacuum");
        const lead = Math.ceil(count * (isFirst ? FIRST_LEAD : LEAD));
        // Setups that run at the same time do not add at the same instants.
        const start = now() + NOTICE + interval * Math.random();
        await Promise.all(servers.map((server, first) =>
          server.ask("pace", {
            start,
            interval,
            first,
            step: servers.length,
            count: lead + count,
          })
        ));
        /** Resolves between a job and the one before it. */
        const before = (job: number): Promise<void> =>
          pause(Math.max(0, start + (job - 0.5) * interval - now()));

        await before(lead);
        all.messages -= await messages();
        const early = await sumOf(servers, "processed");
        const [begin, woken, times] = [now(), wakeUps(), cpuTimes(running)];
        await before(lead + count);
        const time = now() - begin;
        all.wakeUps += wakeUps() - woken;
        const cpu = cpuSince(times, running);
        const jobs = await sumOf(servers, "processed");
        all.messages += await messages();
        all.jobs += jobs;
        await processed(servers, lead + count - early - jobs);

        // A setup that falls behind is charged for the jobs that it has run, and shows a lower rate.
        const scale = count / jobs;
        const each = (total: number): string => (total / all.jobs).toFixed(1);
        return {
          time: scale * time,
          cpu: cpu.map((part) => scale * part),
          note: `${isOwn ? `${each(all.messages)} messages and ` : ""}${
            each(all.wakeUps)
          } wake-ups a job`,
        };
      };
    },
  };
}
