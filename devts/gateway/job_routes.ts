/** The routes that add a job, and read it. */
import { InvalidData } from "../work/attempts/errors.ts";
import { checkGroup, checkJob } from "../jobs/options.ts";
import { PARSED_BY } from "../work/parsed_by.ts";
import { demand } from "./access.ts";
import type { ListedJobs, Rule } from "./definition.ts";
import { Refusal } from "./errors.ts";
import type { Answer } from "./http.ts";
import { listed, type UserRequest, waitOf } from "./request.ts";

/** Answers `POST /jobs/NAME`. */
export async function addJob(
  request: UserRequest,
  route: ListedJobs,
): Promise<Answer> {
  listed(route.add);
  request.expect("POST");
  const { data, options, id = request.ownId() } = await request.submission(
    route.data,
    route.options,
    (options) => void checkJob("Cannot add the job: ", options, 0),
  );
  await demand("add this job", route.add, request.caller.user, data, options);
  const group = route.group &&
    await groupOf(route.group, request.caller.user, data);
  const all = {
    ...options,
    id,
    ...group && { group },
    ...route.data && { [PARSED_BY]: route.data },
  };
  try {
    return request.json({
      id: await request.passOn(() => route.jobs.add(data, all)),
    });
  } catch (error) {
    throw error instanceof InvalidData
      ? new Refusal(400, error.message.slice(0, 400))
      : error;
  }
}

/** @throws {TypeError} If the rule returns no group. The job would otherwise escape the share of its tenant. */
async function groupOf(
  rule: Rule,
  user: unknown,
  data: unknown,
): Promise<string> {
  const what = "Cannot add the job: ";
  const group = await rule(user, data);
  if (typeof group !== "string" || group === "") {
    throw new TypeError(
      `${what}the rule \`group\` must return a string that is not empty`,
    );
  }
  checkGroup(what, group);
  return group;
}

/** Answers `GET /jobs/NAME/ID`. */
export async function getJob(
  request: UserRequest,
  { jobs, add, get }: ListedJobs,
  id: string,
  query: string,
): Promise<Answer> {
  listed(add ?? get);
  request.expect("GET");
  const wait = waitOf(query);
  const mayRead = await request.mayReach(id, get);
  if (mayRead && wait > 0) {
    await request.wait(wait, (signal) => jobs.result(id, { signal }));
  }
  const job = mayRead ? await jobs.get(id) : null;
  if (!job) throw new Refusal(404, "You have no job with this id");
  // Its error has the lines of the handler.
  const { state, cancelled, attempts } = job;
  const [result, progress] = [request.orNull(job.result), job.progress ?? null];
  return request.json({ id, state, cancelled, result, progress, attempts });
}
