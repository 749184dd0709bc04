/**
 * Writes random programs. A word such as `$value` stands for one of the texts of that rule.
 *
 * Work only starts work that comes later in this order, so each program ends: parents, methods and alarms, children,
 * jobs, messages, and the method `add`.
 */
import { seededRandom } from "@devts/routing/testing";
import { DEPLOYS, type Program } from "./program.ts";

/** The texts of each rule. One that is listed twice is twice as likely. */
// deno-fmt-ignore
const RULES: Readonly<Record<string, readonly string[]>> = {
  key: ['"a"', '"a"', '"b"'],
  jobId: ['"j1"', '"j1"', '"j2"'],
  runId: ['"r1"', '"r1"', '"r1"', '"r2"'],
  name: ['"yes"', '"yes"', '"no"'],
  thing: ["things.get($key)"],
  sum: ['things.get("sum")'],
  input: ['{ name: "n$n", value: $value }'],
  passed: ['{ name: data.name + ".$n", value: $value }'],
  value: [
    "$n", "$n", '"text $n"', "null", "undefined", "-0", "NaN", "2n ** 60n", "new Date($n)", "[$n, undefined]",
    "{ a: $value, b: undefined }", 'new Map([["a", $n]])', "new Set([$n])", "Uint8Array.of(1)", "Buffer.of(2)",
  ],
  result: [
    "$value", "$value", "$value", "data.value", "$error", "new (class Money { cents = $n; _client = {}; })()",
    'new URL("https://shop.example/$n")', "Object.assign([$n], { count: 1 })", "{ run() {} }",
    'Object.defineProperty({ total: $n }, "meta", { value: 1 })',
  ],
  error: [
    'new Error("boom $n")', 'new RangeError("boom $n", { cause: new Error("boom $n") })', '"boom $n"',
    'new PermanentError("boom $n")', 'Object.assign(new Error("boom $n"), { code: "card", statusCode: 401 })',
    'new (class SoldOut extends Error {})("boom $n")', 'new (class TimeoutError extends Error {})("boom $n")',
  ],
  end: ["return $result;", "return $result;", "throw $error;", "if (now() < $date) throw $error;"],

  // The arguments of `publish`.
  toLast: ['$sum, "add", $value', "parents, $n, { id: $runId, message: $name }"],
  toTopic: ["$toLast", "events, $passed, $messageOptions"],
  toAny: ["$toTopic", "$toTopic", "queue, $passed, $jobOptions", 'children, $passed, { id: "c1" }'],

  change: [
    'this.store.set("row", $value);', 'this.store.append("list/", data.value ?? $n);', 'note(this.store.get("row"));',
    'note(this.store.delete("row"));', "this.store.clear();", "this.emit($value);", "this.publish($toAny);",
    "this.publish($toAny);", "note(this.log.append($n));", "this.log.trim(this.log.end);",
    'try { this.store.transaction(() => { this.store.set("row", $n); this.publish($toAny); $end }); } catch (error) { note(error); }',
  ],
  method: ["$change", "$change", "this.setAlarm(now() + $ms);", "this.setAlarm(this.alarm ? null : now() + $ms);"],
  wait: [
    "await sleep($ms);", "await sleep($ms, this.signal);", "await sleep($ms, this.drainSignal);",
    "this.drainSignal.throwIfAborted(); await sleep($ms);", "note(await $sum.add($value));",
    "await this.exclusive(async () => { note('exclusive'); await sleep($ms); $change });",
  ],
  asyncMethod: ["$method", "$wait"],
  alarm: ["$change", "$wait", "$wait", "if (now() < $date) this.setAlarm(now() + $ms);"],

  // Jobs, messages and steps share these lines.
  work: [
    "await sleep($ms);", "await sleep($ms, context.signal);", "context.signal.throwIfAborted(); await sleep($ms);",
    "await sleep($ms); note(context.signal.reason);", "note(context.id);", "note(context.isRepeated);",
    "if (context.attempt === 1) throw $error;", "if (now() < $date) throw new RetryLater($ms);",
    'note(await things.get("sum", { idempotencyKey: "$n/" + context.id }).add(context.attempt));',
  ],
  job: ["$work", "$work", "$work", "context.publish($toTopic);", "context.progress($n);", "note(context.identity, context.key);"],
  message: ["$work", "$work", "context.publish($toLast);", "note(context.identity, context.key, context.position);"],
  queueOptions: ["concurrency: 1", "perKey: 2", "runTimeout: $ms", "maxJobs: 3", "rate: { limit: 1, window: $ms }"],
  workerOptions: ["concurrency: 1", "concurrency: 4"],
  consumerOptions: ["concurrency: 1", "concurrency: 4", "runTimeout: $ms"],
  jobOptions: ["{}", "{ id: $jobId }", "{ id: $jobId, $jobOption }", "{ id: $jobId, replace: true }", "{ $jobOption }"],
  jobOption: ["delay: $ms", "key: $key", "priority: 1", "attempts: 1", "attempts: 3"],
  messageOptions: ["{}", "{ key: $key }", '{ key: $key, id: "m1" }'],

  stepWork: ["", "$work", "$work", "context.publish($toAnyJob);"],
  toAnyJob: ["$toTopic", "queue, $passed, $jobOptions"],
  stepBody: ['async (context) => { const note = begin("step $n of " + data.name, context.attempt); $stepWork $end }'],
  do: ['step.do("do $n", $stepBody)', 'step.do("same", $stepBody)', 'step.do("do $n", { runTimeout: $ms }, $stepBody)'],
  waitFor: ["step.waitFor($name)", "step.waitFor($name, { timeout: $ms })", 'step.waitFor(["yes", "no"], { timeout: $ms })'],
  sleep: ['step.sleep("sleep $n", $ms)'],
  call: ['step.call("add $n", $sum, "add", $value)', 'step.call("job $n", queue, $passed, $callOptions)'],
  callOptions: ["{}", "{}", "{ timeout: $ms }"],
  simple: ["$do", "$do", "$waitFor", "$sleep", "$call"],
  step: [
    "$simple", "$simple", "$waitFor", 'step.call("child $n", children, $passed, $callOptions)',
    'step.call("child $n", children, $passed, { id: "c1" })', 'step.call("change $n", $thing, "change", $passed)',
  ],
  // Of two steps that end at the same moment, either may win a race. So at most one of them takes no time.
  slow: ["$sleep", "$waitFor"],
  child: ['await see("$n", $simple);', 'await see("$n", $simple).catch(() => {});', "$compensated"],
  compensated: ['try { await see("$n", $simple); } catch (error) { await step.shielded.do("undo $n", $stepBody); throw error; }'],
  parent: [
    'await see("$n", $step);', 'await see("$n", $step).catch(() => {});', 'await see("$n", $step).catch(() => {});',
    'await see("$n", Promise.race([$step, $sleep]));', 'await see("$n", Promise.race([$waitFor, $slow]));',
    'await see("$n", Promise.any([$step, $sleep]));', 'await see("$n", Promise.all([$step, $slow]));',
    'await see("$n", Promise.allSettled([$step, $step]));', 'open.push(see("$n", $waitFor).catch(() => {})); await $sleep;',
    'open.push($waitFor); await see("$n", Promise.race([open.at(-1), $sleep]));', 'await see("$n", open.shift());',
    'await see("$n", $do.then((result) => result?.meta));', "$compensated", "step.progress($n);",
    'await see("$n", step.patched("patch"));',
  ],
  // The lines of a parent in which several waits compete for the same messages.
  yes: ['step.waitFor("yes")', 'step.waitFor("yes")', "$waitFor"],
  waits: [
    'await see("$n", $yes);', 'await see("$n", open.shift());', 'open.push($yes); await step.do("do $n", () => {});',
    'open.push(see("$n", $yes).catch(() => {})); await step.do("do $n", () => {});',
    'await see("$n", Promise.race([$yes, $sleep]));', 'await see("$n", Promise.race([$yes.then((one) => one?.data), $sleep]));',
    'await see("$n", new Promise((resolve, reject) => [$yes, $sleep].forEach((one) => one.then(resolve, reject))));',
    'await see("$n", Promise.all([$yes, $sleep.then(() => $yes)]));',
    'await see("$n", Promise.all([$yes, step.do("do $n", () => {}).then(() => $yes)]));',
  ],

  startObjects: ["$thing.change($input)", "$thing.slowly($input)"],
  useObjects: [
    "$startObjects", "$startObjects", 'things.get($key, { idempotencyKey: "i1" }).change({ name: "keyed" })',
    "things.get($key, { timeout: $ms }).slowly($input)", "things.get($key, { signal: abortIn($ms) }).slowly($input)",
    "$thing.rows()", "things.delivered($key)", "Array.fromAsync(things.keys()).then((keys) => keys.sort())",
    'void things.watch($key, { start() {}, event: begin("watch $n") })',
    "Array.fromAsync(things.read($key, { follow: false }), ({ position, data }) => [position, data])",
  ],
  startJobs: ["queue.add($input, $jobOptions)", 'queue.add($input, { id: "j1" })'],
  useJobs: [
    "$startJobs", "$startJobs", "queue.addMany([{ data: $input, $jobOption }, { data: $input, $jobOption }])",
    "queue.result($jobId)", "queue.cancel($jobId)", "queue.retry($jobId)", "queue.remove($jobId)", "queue.retryAll()",
    "queue.update($jobId, { data: $input })", "queue.promoteAll()", "allJobs(queue)",
    "queue.pause().then(() => sleep($ms)).then(() => queue.resume())",
    'queue.schedule("minutely", "* * * * *", { data: $input })',
  ],
  startTopics: ["events.publish($input, $messageOptions)"],
  useTopics: [
    "$startTopics", "$startTopics", "events.publishMany([{ data: $input, key: $key }, { data: $input, key: $key }])",
    "events.publish($input, { expect: 1 })", 'events.consumer("all").retry()', 'events.consumer("all").discard()',
    'events.consumer("all").seek("start")', 'events.consumer("all").caughtUp()', "allMessages(events)",
  ],
  startRuns: ['parents.start($input, { id: "r1" })'],
  send: ["parents.send($runId, $name, $n)", "parents.send($runId, $name, $value)", 'parents.send($runId, $name, $n, { id: "s1" })'],
  useRuns: [
    "$send", "$send", "$send", "$send", "parents.start($input, { id: $runId })", "parents.result($runId)",
    "parents.cancel($runId)", "parents.retry($runId)", "parents.retry($runId)", "parents.remove($runId)", "allRuns(parents)",
    "$useChildren",
  ],
  startWaits: ["$startRuns"],
  useWaits: ['parents.send("r1", "yes", $n)', 'parents.send("r1", "yes", $n)', "pass(4_000)", 'parents.send("r1", $name, $n, { id: "s1" })', "$send", "pass(2_000)"],
  useChildren: ['children.send("c1", $name, $n)', 'children.cancel("c1")', 'children.retry("c1")', "queue.retryAll()"],
};

/** The features that a script uses. Workflows have the most rules. */
const THEMES: readonly string[] = [
  "Objects",
  "Jobs",
  "Topics",
  "Runs",
  "Runs",
  "Waits",
];

/** Returns the program of a seed. */
export function programOf(seed: number): Program {
  const random = seededRandom(seed);
  const below = (limit: number): number => Math.floor(random() * limit);
  const oneOf = (texts: readonly string[]): string =>
    texts[below(texts.length)] ?? "";
  let count = 0;
  const expand = (text: string): string =>
    text.replace(/\$(\w+)/g, (_, rule: string) => {
      if (rule === "n") return `${++count}`;
      if (rule === "ms") return `${1_000 * below(4) + 100 + below(800)}`;
      if (rule === "date") return `START + ${2 + below(8)}_500`;
      if (!RULES[rule]) throw new Error(`There is no rule "${rule}"`);
      return expand(oneOf(RULES[rule]));
    });
  const lines = (rule: string, least: number, most: number): string[] =>
    Array.from({ length: least + below(most - least + 1) }, () => expand(rule));
  const body = (
    rule: string,
  ): string[] => [...lines(rule, 1, 3), expand("$end")];

  const themes = [oneOf(THEMES), oneOf(THEMES)];
  const script = Array.from(
    { length: 6 + below(10) },
    () => expand(`$use${oneOf(themes)}`),
  );
  // The first deploy is early, so that it often interrupts the first work.
  for (const limit of [3, script.length]) {
    const event = oneOf([...DEPLOYS, "pass(45_000)"]);
    script.splice(below(limit), 0, event);
  }
  return {
    queueOptions: lines("$queueOptions", 0, 1),
    workerOptions: lines("$workerOptions", 0, 1),
    consumerOptions: lines("$consumerOptions", 0, 1),
    method: body("$method"),
    asyncMethod: body("$asyncMethod"),
    alarm: body("$alarm"),
    job: body("$job"),
    message: body("$message"),
    child: [...lines("$child", 1, 2), expand("return $value;")],
    parent: [
      ...lines(themes.includes("Waits") ? "$waits" : "$parent", 3, 6),
      expand("return $result;"),
    ],
    script: [...themes.map((theme) => expand(`$start${theme}`)), ...script],
  };
}
