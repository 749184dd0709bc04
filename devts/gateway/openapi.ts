/** Describes the routes of a gateway in OpenAPI 3.1. */
import type { StandardSchema } from "@devts/node";
import { type Definition, JOB_OPTIONS, type Method } from "./definition.ts";

const STRING = { type: "string" };
const IDEMPOTENCY_KEY = {
  name: "Idempotency-Key",
  in: "header",
  description: "Makes a retry with the same body take effect once.",
  schema: { type: "string", minLength: 1, maxLength: 255 },
};
const PROBLEM = {
  description: "A refusal or a failure. Retry after 429, 502, 503 and 504.",
  content: jsonOf(objectOf({
    error: objectOf({
      status: { type: "integer" },
      code: STRING,
      message: STRING,
    }),
  })),
};
const EVENTS = {
  description: "Server-sent events with the names start, event and end.",
  content: { "text/event-stream": { schema: STRING } },
};
const JOB = objectOf({
  id: STRING,
  state: { enum: ["waiting", "running", "done", "failed"] },
  cancelled: { type: "boolean" },
  result: {},
  progress: {},
  attempts: { type: "integer" },
});

/** Returns the description of a gateway under a path. */
export function openApiOf(
  { objects, jobs, events }: Definition,
  prefix: string,
): object {
  const paths: Record<string, object> = {};
  const key = [inPath("key")];
  for (const [name, { methods, watch }] of objects) {
    const base = `/objects/${encodeURIComponent(name)}/{key}`;
    for (const [method, listed] of methods) {
      paths[`${base}/${encodeURIComponent(method)}`] = {
        post: operation(
          `${name}.${method}`,
          [...key, IDEMPOTENCY_KEY],
          { 200: answerOf("The result.", objectOf({ result: {} })) },
          argumentsOf(listed),
        ),
      };
    }
    if (!watch) continue;
    paths[`${base}/events`] = {
      get: operation(`${name}.watch`, key, { 200: EVENTS }),
    };
    const pair = { type: "array", items: STRING, minItems: 2, maxItems: 2 };
    const pairs = { type: "array", items: pair };
    paths["/watch"] = { post: operation("watch", [], { 200: EVENTS }, pairs) };
  }
  for (const [name, { add, get, data, options }] of jobs) {
    const base = `/jobs/${encodeURIComponent(name)}`;
    const fields = Object.entries(JOB_OPTIONS)
      .filter(([option]) => options.includes(option))
      .map(([option, type]) => [option, { type }]);
    const properties = { data: schemaOf(data), ...Object.fromEntries(fields) };
    if (add) {
      paths[base] = {
        post: operation(
          `${name}.add`,
          [IDEMPOTENCY_KEY],
          { 200: answerOf("The job is stored.", objectOf({ id: STRING })) },
          { type: "object", properties, required: ["data"] },
        ),
      };
    }
    if (!add && !get) continue;
    const wait = { name: "wait", in: "query", schema: { type: "number" } };
    paths[`${base}/{id}`] = {
      get: operation(`${name}.get`, [inPath("id"), wait], {
        200: answerOf("The job, after waiting up to `wait` seconds.", JOB),
      }),
    };
  }
  for (const [name, { data }] of events) {
    const sent = { 202: answerOf("The event is sent.", objectOf({})) };
    paths[`/events/${encodeURIComponent(name)}`] = {
      post: operation(`${name}.emit`, [], sent, schemaOf(data)),
    };
  }
  return {
    openapi: "3.1.0",
    info: { title: "devts gateway", version: "1" },
    servers: [{ url: prefix || "/" }],
    paths,
  };
}

function operation(
  operationId: string,
  parameters: readonly object[],
  responses: object,
  body?: object,
): object {
  return {
    operationId,
    parameters,
    requestBody: body && { required: true, content: jsonOf(body) },
    responses: { ...responses, default: PROBLEM },
  };
}

function argumentsOf({ args }: Method): object {
  if (!args) return { type: "array", items: {} };
  const prefixItems = args.length > 0 ? args.map(schemaOf) : undefined;
  return { type: "array", prefixItems, maxItems: args.length };
}

/** Returns a schema as JSON Schema, or the one for any value if its library cannot describe it. */
function schemaOf(schema: StandardSchema | undefined): object {
  try {
    const { $schema: _, ...described } = schema?.["~standard"].jsonSchema
      ?.input({ target: "draft-2020-12" }) ?? {};
    // A reference would be resolved against the whole description.
    return JSON.stringify(described).includes('"$ref"') ? {} : described;
  } catch {
    return {};
  }
}

function inPath(name: string): object {
  return { name, in: "path", required: true, schema: STRING };
}

function answerOf(description: string, schema: object): object {
  return { description, content: jsonOf(schema) };
}

function jsonOf(schema: object): object {
  return { "application/json": { schema } };
}

function objectOf(properties: object): object {
  return { type: "object", properties, required: Object.keys(properties) };
}
