/** Spans and metrics of two nodes, as a collector of OpenTelemetry receives them from Deno. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { telemetry } from "@devts/devts/telemetry";
import * as api from "@opentelemetry/api";
import { z } from "zod";
import { ROOT, TEST_CONFIG } from "../../tools/members.ts";

const Attributes = z.array(z.object({
  key: z.string(),
  value: z.object({ stringValue: z.string().optional() }),
})).transform((list) =>
  Object.fromEntries(list.map(({ key, value }) => [key, value.stringValue]))
);
const Span = z.object({
  traceId: z.string(),
  spanId: z.string(),
  parentSpanId: z.string().optional(),
  name: z.string(),
  kind: z.number(),
  attributes: Attributes,
  events: z.array(z.object({ attributes: Attributes })).default([]),
  links: z.array(z.object({ spanId: z.string() })).default([]),
  status: z.object({ message: z.string().optional() }).optional(),
});
const Traces = z.object({
  resourceSpans: z.array(z.object({
    scopeSpans: z.array(z.object({ spans: z.array(Span) })),
  })),
});
const Metrics = z.object({
  resourceMetrics: z.array(z.object({
    scopeMetrics: z.array(z.object({
      metrics: z.array(z.object({
        name: z.string(),
        histogram: z.object({
          dataPoints: z.array(z.object({ attributes: Attributes })),
        }).optional(),
      })),
    })),
  })),
});

/** Runs the two nodes, and returns their spans and the names of their metrics. */
async function run() {
  const spans: z.infer<typeof Span>[] = [];
  const series = new Set<string>();
  await using collector = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const body: unknown = await request.json();
      if (request.url.endsWith("/v1/traces")) {
        spans.push(
          ...Traces.parse(body).resourceSpans.flatMap(({ scopeSpans }) =>
            scopeSpans.flatMap((scope) => scope.spans)
          ),
        );
      } else if (request.url.endsWith("/v1/metrics")) {
        const metrics = Metrics.parse(body).resourceMetrics
          .flatMap(({ scopeMetrics }) => scopeMetrics)
          .flatMap((scope) => scope.metrics);
        for (const { name, histogram } of metrics) {
          for (const { attributes } of histogram?.dataPoints ?? []) {
            const labels = ["operation.name", "destination.name"].map((label) =>
              attributes[`messaging.${label}`]
            );
            series.add([name, ...labels, attributes["error.type"]].join(" "));
          }
        }
      }
      return Response.json({});
    },
  );
  const { success, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "-A", "--no-check", "--config", TEST_CONFIG],
      new URL("tests/harness/telemetry_program.ts", ROOT).pathname,
    ],
    env: {
      OTEL_DENO: "true",
      OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${collector.addr.port}`,
    },
  }).output();
  assert(success, new TextDecoder().decode(stderr));
  return { spans, series };
}

Deno.test("telemetry() is empty middleware if nothing records spans or metrics", () => {
  assertEquals(telemetry(api), {});
});

Deno.test("telemetry() joins the spans of all nodes, and measures times", async () => {
  const { spans, series } = await run();
  const byId = new Map(spans.map((span) => [span.spanId, span]));
  /** Returns the names of a span and of the spans around it, innermost first. */
  function pathOf(span: z.infer<typeof Span>): string[] {
    const parent = byId.get(span.parentSpanId ?? "");
    assertEquals(parent?.traceId ?? span.traceId, span.traceId);
    return [span.name, ...parent ? pathOf(parent) : []];
  }
  const paths = spans.map((span) => pathOf(span).join(" < "));
  const price = "process price < request price";
  const stock = `process stock < request stock < ${price}`;
  assertEquals(paths.filter((path) => path === stock).length, 2);
  assert(paths.includes("process order < deliver order"), paths.join("\n"));

  // Each call has a trace of its own, which goes on through both attempts of its job.
  const job = "deliver order < process mails < add mails";
  const tracesOf = (path: string): string[] =>
    spans.filter((_, at) => paths[at] === path).map(({ traceId }) => traceId);
  const remote = tracesOf(`${job} < process Cart.pay < call Cart.pay`);
  assertEquals([remote.length, new Set(remote).size], [4, 2], paths.join("\n"));
  assertEquals(tracesOf(`${job} < call Cart.pay`).length, 2);

  // The attempts of all steps are in the trace of their start.
  const steps = [
    ...tracesOf("request stock < step reserve < start checkout"),
    ...tracesOf("step charge < start checkout"),
  ];
  assertEquals([steps.length, new Set(steps).size], [3, 1], paths.join("\n"));

  for (const child of ["process Shelf.take", "process labels", "step book"]) {
    assert(
      paths.some((path) =>
        path.startsWith(child) && path.endsWith("start shipping")
      ),
      paths.join("\n"),
    );
  }

  const sale = "request order < process billing of sales < publish sales";
  assert(paths.includes(sale), paths.join("\n"));

  const ofProtocols = paths.filter((path) => path.includes("/"));
  assertEquals(ofProtocols, [], "features have spans of their own events");

  const broken = spans.filter(({ name }) => name.endsWith("broken"));
  assertEquals(
    broken.map(({ name, attributes }) => [name, attributes["error.type"]])
      .sort(),
    [["process broken", "TypeError"], ["request broken", "RequestError"]],
  );
  const handled = broken.find(({ name }) => name.startsWith("process"));
  assertEquals(handled?.attributes["devts.from"], "till");
  assertEquals(handled?.status?.message, "there is no price");

  const named = (wanted: string) => spans.filter(({ name }) => name === wanted);
  const exceptionsOf = (name: string) =>
    named(name).flatMap(({ events }) => events.map((one) => one.attributes));
  for (
    const [name, type, message] of [
      ["process broken", "TypeError", "there is no price"],
      ["process mails", "Error", "try again"],
      ["step charge", "Error", "try again"],
      ["process Cart.refund", "RangeError", "nothing was paid"],
    ] as const
  ) {
    const [exception] = exceptionsOf(name);
    assertEquals(exception?.["exception.type"], type, name);
    assertEquals(exception?.["exception.message"], message, name);
    assertMatch(exception?.["exception.stacktrace"] ?? "", /telemetry_program/);
  }
  assertEquals(
    exceptionsOf("process queries").map((one) => one["exception.message"]),
    ["execution 1"],
  );

  const batches = named("process depot of parcels");
  assertEquals(
    batches.flatMap(({ links }) => links.map(({ spanId }) => spanId)).sort(),
    named("publish parcels").map(({ spanId }) => spanId).sort(),
  );
  assertEquals(
    [batches[0], ...named("process billing of sales")].map((span) => [
      span?.attributes["messaging.destination.name"],
      span?.attributes["messaging.consumer.group.name"],
    ]),
    [["parcels", "depot"], ["sales", "billing"]],
  );

  const expected = [
    "messaging.client.operation.duration deliver order ",
    "messaging.client.operation.duration request broken RequestError",
    "messaging.process.duration process price ",
  ];
  assertEquals(
    expected.filter((one) => !series.has(one)),
    [],
    [...series].join("\n"),
  );
});
