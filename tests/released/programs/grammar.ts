/**
 * The grammar of random programs. A word such as `$value` stands for one of the texts of that rule.
 *
 * Work only starts work that comes later in this order, so each program ends: parents, methods and alarms, children,
 * jobs, messages, and the method `add`.
 */

/** The texts of each rule. One that is listed twice is twice as likely. */
export type Rules = Readonly<Record<string, readonly string[]>>;

/** The rules of programs with `node.use`. The other tables replace some of them. */
// deno-fmt-ignore
export const RULES: Rules = {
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

  // The ways in which one feature uses another.
  queue: ["queue"],
  events: ["events"],
  children: ["children"],
  toLast: ['publish($sum, "add", $value)', "publish(parents, $n, { id: $runId, message: $name })"],
  toTopic: ["$toLast", "publish($events, $passed, $messageOptions)"],
  toAnyJob: ["$toTopic", "publish($queue, $passed, $jobOptions)"],
  toAny: ["$toTopic", "$toAnyJob", "$toAnyJob", 'publish($children, $passed, { id: "c1" })'],
  callAdd: ['step.call("add $n", $sum, "add", $value)'],
  callChange: ['step.call("change $n", $thing, "change", $passed)'],
  callJob: ['step.call("job $n", $queue, $passed, $callOptions)'],
  callChild: ['step.call("child $n", $children, $passed, $callOptions)', 'step.call("child $n", $children, $passed, { id: "c1" })'],
  direct: ['things.get("sum", { idempotencyKey: "$n/" + context.id }).add(context.attempt)'],

  change: [
    'this.store.set("row", $value);', 'this.store.append("list/", data.value ?? $n);', 'note(this.store.get("row"));',
    'note(this.store.delete("row"));', "this.store.clear();", "this.emit($value);", "this.$toAny;",
    "this.$toAny;", "note(this.log.append($n));", "this.log.trim(this.log.end);",
    'try { this.store.transaction(() => { this.store.set("row", $n); this.$toAny; $end }); } catch (error) { note(error); }',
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
    "note(await $direct);",
  ],
  job: ["$work", "$work", "$work", "context.$toTopic;", "context.progress($n);", "note(context.identity, context.key);"],
  message: ["$work", "$work", "context.$toLast;", "note(context.identity, context.key, context.position);"],
  // Some keep times end between two lines of the script, and the others during a long pause.
  kept: ["1_000 + $ms", "1_000 + $ms", "20_000 + $ms"],
  keep: ["keep: $kept", "keepFailed: $kept", "keep: $kept, keepFailed: $kept"],
  queueOptions: ["$keep", "$keep", "concurrency: 1", "perKey: 2", "runTimeout: $ms", "maxJobs: 3", "rate: { limit: 1, window: $ms }"],
  workerOptions: ["concurrency: 1", "concurrency: 4"],
  consumerOptions: ["concurrency: 1", "concurrency: 4", "runTimeout: $ms"],
  jobOptions: ["{}", "{ id: $jobId }", "{ id: $jobId, $jobOption }", "{ id: $jobId, replace: true }", "{ $jobOption }"],
  jobOption: ["delay: $ms", "key: $key", "priority: 1", "attempts: 1", "attempts: 3"],
  messageOptions: ["{}", "{ key: $key }", '{ key: $key, id: "m1" }'],

  stepWork: ["", "$work", "$work", "context.$toAnyJob;"],
  stepBody: ['async (context) => { const note = begin("step $n of " + data.name, context.attempt); $stepWork $end }'],
  do: ['step.do("do $n", $stepBody)', 'step.do("same", $stepBody)', 'step.do("do $n", { runTimeout: $ms }, $stepBody)'],
  waitFor: ["step.waitFor($name)", "step.waitFor($name, { timeout: $ms })", 'step.waitFor(["yes", "no"], { timeout: $ms })'],
  sleep: ['step.sleep("sleep $n", $ms)'],
  call: ["$callAdd", "$callJob"],
  callOptions: ["{}", "{}", "{ timeout: $ms }"],
  simple: ["$do", "$do", "$waitFor", "$sleep", "$call"],
  step: ["$simple", "$simple", "$waitFor", "$callChild", "$callChild", "$callChange"],
  race: ["Promise.race([$step, $sleep])", "Promise.race([$waitFor, $slow])"],
  // Of two steps that end at the same moment, either may win a race. So at most one of them takes no time.
  slow: ["$sleep", "$waitFor"],
  child: ['await see("$n", $simple);', 'await see("$n", $simple).catch(() => {});', "$compensated"],
  compensated: ['try { await see("$n", $simple); } catch (error) { await step.shielded.do("undo $n", $stepBody); throw error; }'],
  parent: [
    'await see("$n", $step);', 'await see("$n", $step).catch(() => {});', 'await see("$n", $step).catch(() => {});',
    'await see("$n", $race);', 'await see("$n", $race);',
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
    'queue.removeAll("done")', 'queue.removeAll("failed")', "queue.addMany(times(20, (n) => ({ data: { name: `n$n-` + n }, $bulkOption })))",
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
  useChildren: ['children.send("c1", $name, $n)', 'children.cancel("c1")', 'children.retry("c1")', 'children.remove("c1")', "queue.retryAll()"],

  // Work fails during an outage of another service, and an operator repairs it afterwards.
  outage: ['if (now() < START + 7_500) throw new Error("boom $n");', 'if (now() < START + 7_500) throw new PermanentError("boom $n");'],
  effect: ["", "context.$toLast;"],
  sound: ['step.do("do $n", async (context) => { const note = begin("step $n of " + data.name, context.attempt); $effect })'],
  fragile: ['step.do("do $n", async (context) => { const note = begin("step $n of " + data.name, context.attempt); $effect $outage })'],
  delegated: ["$callChild", "$callChild", "$callJob"],
  delegate: ['await see("$n", $delegated);', 'await see("$n", $delegated);', 'await see("$n", $delegated).catch(() => {});', 'await see("$n", $sound);'],
  startRepairs: ["$startRuns"],
  useRepairs: ['parents.retry("r1")', 'parents.retry("r1")', "pass(8_000)", "pass(8_000)", "queue.retryAll()", "$useChildren", "$useRuns"],

  // A transaction does not sleep: see `database.ts`.
  held: ['["a", "b", "c"]', '["a", "b", "c"].values()', 'ReadableStream.from(["a", "b", "c"])'],
  conflict: ["", 'if (isFirst("$n " + data.name)) await deadlock(tx);', 'if (isFirst("$n " + data.name)) await collide(tx);'],
  write: [
    'await book(tx, data.name + " $n", ++count);',
    'for await (const item of items) { await book(tx, data.name + " $n", item); $conflict }',
  ],
  onceEnd: ["", "return count;", "return $value;", "if (context.attempt === 1) throw $error;"],
  onceOptions: ["{}", '{ isolation: "repeatable read" }'],
  once: ["{ const items = $held; let count = 0; note(await context.once(db, async (tx) => { $write $conflict $onceEnd }, $onceOptions)); }"],
  joined: ['queue.add($input, { id: $jobId, transaction })', "events.publish($input, { transaction })", "parents.start($input, { id: $runId, transaction })"],
  startSql: ["$startJobs", "$startTopics"],
  useSql: ["$startSql", "$useJobs", "$useTopics", 'transact("commit", (transaction) => $joined)', 'transact("rollback", (transaction) => $joined)'],

  // 16 jobs without ids and options make a pack, 1,000 fill a commit, and 20,000 make a long queue.
  bulkId: [
    'Promise.resolve("b150")', 'Promise.resolve("b20400")', 'idAt(bulk, "waiting", $many)', 'idAt(bulk, "waiting", $many)',
    'idAt(bulk, "done", 5)', 'idAt(bulk, "failed", 0)',
  ],
  withId: [
    "bulk.cancel(id)", "bulk.remove(id)", "bulk.retry(id)", "bulk.update(id, { data: $n })",
    "bulk.add($n, { id, replace: true })", "bulk.get(id).then((job) => [job?.state, job?.data, job?.result])",
  ],
  oneOfBulk: ["$bulkId.then((id) => $withId)"],
  every: ["1", "150", "150", "1_200"],
  bulkOption: ["", "", "priority: n % 3", 'key: "k" + n % 50', "delay: $ms", "attempts: 1"],
  bulkJob: ["if (n % 7 === 0) throw $error;", "if (n % 5 === 0 && context.attempt === 1) throw $error;", "if (n % 3 === 0) return $value;"],
  many: ["16", "101", "1_001"],
  startBacklog: [
    'bulk.addMany(times(21_000, (n) => n % $every ? { data: n } : { data: n, id: "b" + n, $bulkOption })).then((ids) => new Set(ids).size)',
  ],
  useBacklog: [
    "bulk.addMany(times($many, (n) => ({ data: $n * 100_000 + n, $bulkOption }))).then((ids) => new Set(ids).size)",
    'bulk.addMany(times($many, (n) => ({ data: -n, id: "b" + 30 * n }))).then(digest)',
    "$oneOfBulk", "$oneOfBulk", "$oneOfBulk", "$oneOfBulk", "$oneOfBulk", "$oneOfBulk",
    "bulk.retryAll()", 'bulk.removeAll("done")', 'bulk.removeAll("failed")', "bulk.counts()",
  ],

  // Many objects, whose rows take 5 MB together. They count visits in a field, which an eviction loses.
  crowd: ["100", "200"],
  visit: ["this.save();", "this.setAlarm(now() + $ms);", "if (this.alarm === null) this.setAlarm(now() + $kept);", "await sleep($ms);"],
  pageOptions: ["idle: 3_600_000", "idle: 30_000"],
  startCrowd: ["ofAll(pages, $crowd, (page, count) => page.fill(5_000_000 / count))"],
  useCrowd: ["ofAll(pages, $crowd, (page) => page.visit())", "ofAll(pages, $crowd, (page) => page.visit())", "ofAll(pages, $crowd, (page) => page.save())", "pass(4_000)"],
};

/** The rules of programs with definitions. */
// deno-fmt-ignore
export const DEFINED: Rules = {
  queue: ["defined.queue"],
  events: ["defined.events"],
  children: ["defined.children"],
  sum: ['this.direct(defined.things).get("sum")'],
  toLast: [
    'publish(defined.things.at("sum")).add($value)', 'publish(defined.things.at("sum")).add($value)',
    "publish(defined.parents.at($runId)).send($name, $n)", "publish(defined.parents.at($runId)).send($name, $n, { early: true })",
  ],
  callAdd: ['step.call("add $n", defined.things.at("sum")).add($value)'],
  callChange: ['step.call("change $n", defined.things.at($key)).change($passed)'],
  direct: ['context.direct(defined.things).get("sum").add(context.env.fee)', "context.read(defined.things.at($key)).rows()"],
  race: ["step.race({ a: $step, b: $sleep })", "step.race({ a: $waitFor, b: $slow })"],
  error: [...RULES.error ?? [], 'new Declined("boom $n")', 'Object.assign(new Declined("boom $n"), { cents: $n })'],
  waits: [...RULES.waits ?? [], 'await see("$n", step.race({ a: $yes, b: $sleep }));', 'await see("$n", step.now() < $date);'],
  queueOptions: [...RULES.queueOptions ?? [], "fair: true"],
  workerOptions: ["perNode: 1", "perNode: 4"],
};

/** The rules of programs whose handlers write to PostgreSQL. */
export const SQL: Rules = { effect: ["$once"] };
