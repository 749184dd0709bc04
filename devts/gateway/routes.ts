/** Finds the route of a request whose user is known. */
import { dataSchemaOf } from "@devts/node/internal";
import { demand } from "./access.ts";
import { Refusal } from "./errors.ts";
import { findObjects, findRuns } from "./find_routes.ts";
import { type Answer, json } from "./http.ts";
import { inputFor, type Target, validated } from "./input.ts";
import { addJob, getJob } from "./job_routes.ts";
import { call } from "./object_routes.ts";
import { openApiOf } from "./openapi.ts";
import { listed, type UserRequest } from "./request.ts";
import { publish } from "./topic_routes.ts";
import { readLog, readTopic, watchAll, watchOne } from "./watch_routes.ts";
import { getRun, sendToRun, startRun } from "./workflow_routes.ts";

/** @throws {Refusal} If the target is not listed, or the request is not allowed. */
export function route(
  request: UserRequest,
  { segments, prefix, query }: Target,
): Answer | Promise<Answer> {
  const { shared, incoming, caller } = request;
  const { definition } = shared;
  const [kind, name = "", key = "", method = ""] = segments;
  switch (`${kind} ${segments.length}`) {
    case "objects 2":
      return findObjects(request, listed(definition.objects.get(name)), query);
    case "objects 4":
      // A method may have this name, too.
      if (method === "log" && incoming.method === "GET") {
        return readLog(shared, incoming, caller, name, key, query);
      }
      if (method !== "events") return call(request, name, key, method);
      request.expect("GET");
      return watchOne(shared, incoming, caller, name, key);
    case "watch 1":
      request.expect("POST");
      return watchAll(shared, incoming, caller, query);
    case "jobs 2":
      return addJob(request, listed(definition.jobs.get(name)));
    case "jobs 3":
      return getJob(request, listed(definition.jobs.get(name)), key, query);
    case "topics 2":
      return publish(request, listed(definition.topics.get(name)));
    case "topics 3":
      listed(key === "events" ? definition.topics.get(name)?.read : undefined);
      request.expect("GET");
      return readTopic(shared, incoming, caller, name, query);
    case "workflows 2": {
      const runs = listed(definition.workflows.get(name));
      return runs.find && incoming.method === "GET"
        ? findRuns(request, runs, query)
        : startRun(request, runs);
    }
    case "workflows 3":
      return getRun(
        request,
        listed(definition.workflows.get(name)),
        key,
        query,
      );
    case "workflows 4":
      return sendToRun(
        request,
        listed(definition.workflows.get(name)),
        key,
        method,
      );
    case "events 2":
      return emit(request, name);
    case "openapi.json 1":
      request.expect("GET");
      return json(openApiOf(definition, prefix));
    default:
      return listed<never>(undefined);
  }
}

/** Answers `POST /events/NAME`. */
async function emit(request: UserRequest, name: string): Promise<Answer> {
  const route = listed(request.shared.definition.events.get(name));
  request.expect("POST");
  if (request.incoming.header("idempotency-key") !== null) {
    throw new Refusal(
      400,
      "Events are not stored, so they take no Idempotency-Key: publish to a topic, add a job, or call an object",
    );
  }
  const given = await request.body();
  const data = await validated(route.data, given, "The body", request.isTyped);
  await demand("emit this event", route.emit, request.caller.user, data);
  // Receivers apply the schema of the contract.
  const sent = route.data && route.data === dataSchemaOf(route.node, name)
    ? await inputFor(route.data, given, data)
    : data;
  await request.passOn(() => route.node.emit(name, sent, { self: true }));
  return request.json({}, 202);
}
