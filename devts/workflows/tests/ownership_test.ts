/** A run owns its work. `tests/simulation/ownership/` of the project combines these rules at random. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { jobsWith } from "../../jobs/jobs.ts";
import { DatabaseCluster, TINY } from "../../jobs/tests/_database_cluster.ts";
import { CHILD } from "../../work/children.ts";
import { type Step, type StepContext, workflow } from "../mod.ts";
import { LIMITS } from "../options.ts";
import { Runner } from "../run/runner.ts";
import { DAY, HOUR } from "./_lab.ts";
import { type Flow, type Queue, Shop } from "./_shop.ts";

function test(name: string, scenario: (shop: Shop) => Promise<void>): void {
  Deno.test(name, async () => scenario(await Shop.open()));
}

/** Awaits some work, and compensates if that rejects. */
async function saga(
  step: Step,
  work: () => Promise<unknown>,
  undo: () => Promise<void>,
): Promise<void> {
  try {
    await work();
  } catch (error) {
    await step.shielded.do("undo", undo);
    throw error;
  }
}

/** Awaits some work, and compensates only for a cancel. A failure waits for a retry. */
async function untilCancel(
  step: Step,
  work: Promise<unknown>,
  undo: () => Promise<void>,
): Promise<void> {
  await work.catch(async (error: Error) => {
    if (error.name === "AbortError") await step.shielded.do("undo", undo);
    throw error;
  });
}

/** Returns a handler that counts to 100 in 10 s, and ends silently at an abort, as many streams do. */
function stream(shop: Shop) {
  return async ({ signal }: Pick<StepContext, "signal">): Promise<number> => {
    let rows = 0;
    for (; rows < 100 && !signal.aborted; rows++) await shop.pause(100);
    return rows;
  };
}

// A run keeps what it may need

test("a failed child is kept for as long as its parent may retry it", async (shop) => {
  const sales = shop.flow("sales", async (step) => {
    await step.do("charge", shop.effect("charge"));
    await step.do("ship", shop.flaky("ship"));
  }, { keepFailed: 1_000 });
  const orders = shop.flow("orders", async (step) => {
    const sale = step.call("sell", sales);
    await Promise.allSettled([sale, step.sleep("returns", 10_000)]);
    await sale;
  });
  await shop.start(orders);
  await shop.pass(20_000);
  shop.isDown = false;
  assert(await shop.ask(orders.retry("order")));
  assertEquals(await shop.stateOf(orders), "done");
  assertEquals(shop.seen, ["charge", "ship"]);
});

// A step settles when all its work has stopped

test("a cancelled job adds no successor", async (shop) => {
  const crawls: Queue = shop.queue("crawls", async (page, { publish }) => {
    await shop.effect(`page ${page}`, 2_000)();
    publish(crawls, Number(page) + 1);
  });
  const imports = shop.flow("imports", (step) => step.call("crawl", crawls, 1));
  await shop.start(imports);
  await shop.ask(imports.cancel("order"));
  await shop.pass(10_000);
  assertEquals(await shop.stateOf(imports), "cancelled");
  assertEquals(shop.seen, ["page 1"]);
});

test("a cancelled run starts no successor", async (shop) => {
  const polls: Flow = shop.flow(
    "polls",
    (step, round) =>
      step.do("poll", async ({ publish }) => {
        await shop.effect(`round ${round}`, 2_000)();
        publish(polls, Number(round) + 1);
      }),
  );
  await shop.start(polls, 1);
  assert(await shop.ask(polls.cancel("order")));
  await shop.pass(10_000);
  assertEquals(await shop.stateOf(polls), "cancelled");
  assertEquals(shop.seen, ["round 1"]);
});

test("remove frees the key of a cancelled job that hangs, also if the queue keeps none", async (shop) => {
  const uploads = shop.queue(
    "uploads",
    (version) => shop.effect(`${version}`, version === "old" ? HOUR : 0)(),
    { keep: 0 },
  );
  const old = await shop.ask(uploads.add("old", { key: "logo" }));
  await shop.ask(uploads.add("new", { key: "logo" }));
  await shop.ask(uploads.cancel(old));
  await shop.ask(uploads.remove(old));
  await shop.pass(10_000);
  assertEquals(shop.seen, ["new"]);
});

test("a cancelled job keeps its key until its handler has stopped", async (shop) => {
  const uploads = shop.queue(
    "uploads",
    (version) => shop.effect(`${version}`, version === "old" ? 20_000 : 0)(),
  );
  const old = await shop.ask(uploads.add("old", { key: "logo" }));
  assert(await shop.ask(uploads.cancel(old)));
  await shop.ask(uploads.add("new", { key: "logo" }));
  await shop.pass(25_000);
  assertEquals(shop.seen, ["old", "new"]);
});

test("a cancelled step does not resolve with a partial result", async (shop) => {
  const reports = shop.flow("reports", (step) => step.do("read", stream(shop)));
  await shop.start(reports);
  await shop.ask(reports.cancel("order"));
  assertEquals(await shop.stateOf(reports), "cancelled");
});

for (const end of ["times out", "is cancelled"]) {
  test(`with doneOnReturn, a step that ${end} does not resolve with the partial result of its job`, async (shop) => {
    const exports = shop.queue(
      "exports",
      (_, context) => stream(shop)(context),
      { doneOnReturn: true },
    );
    const reports = shop.flow(
      "reports",
      (step) => step.call("export", exports, null, { timeout: 2_000 }),
    );
    await shop.start(reports);
    if (end === "is cancelled") await shop.ask(reports.cancel("order"));
    await shop.pass(3_000);
    const { state, error } = await shop.ask(reports.get("order")) ?? {};
    assertEquals(
      [state, error?.name],
      end === "times out"
        ? ["failed", "TimeoutError"]
        : ["cancelled", undefined],
    );
  });
}

test("the step of a cancelled job waits for a handler that outlasts its lease", async (shop) => {
  const charges = shop.queue("charges", shop.effect("charge", 10_000), {
    lease: 2_000,
  });
  const orders = shop.flow("orders", (step) =>
    saga(step, async () => {
      await step.call("charge", charges, null);
      await step.sleep("grace", HOUR);
    }, shop.effect("refund")));
  await shop.start(orders);
  await shop.ask(orders.cancel("order"));
  await shop.pass(15_000);
  assertEquals(shop.seen, ["charge", "refund"]);
});

test("the step of a failed child waits for the jobs of that child", async (shop) => {
  const charges = shop.queue("charges", shop.effect("charge", 3_000));
  const checkouts = shop.flow("checkouts", async (step) => {
    const charge = step.call("charge", charges, null);
    await step.do("check", shop.flaky("check", 200));
    await charge;
  });
  const orders = shop.flow(
    "orders",
    (step) =>
      saga(step, () => step.call("pay", checkouts), shop.effect("refund")),
  );
  await shop.start(orders);
  await shop.pass(5_000);
  assertEquals(shop.seen, ["charge", "refund"]);
});

test("remove refuses a child while its job works", async (shop) => {
  const charges = shop.queue("charges", shop.effect("charge", 3_000));
  const payments = shop.flow("payments", async (step) => {
    await step.call("charge", charges, null);
    await step.sleep("clearing", HOUR);
  });
  const orders = shop.flow("orders", (step) =>
    saga(
      step,
      () => step.call("pay", payments, null, { id: "payment" }),
      shop.effect("refund"),
    ));
  await shop.start(orders);
  await assertRejects(
    () => shop.ask(payments.remove("payment")),
    Error,
    "cancel it, or remove its children first",
  );
  await shop.pass(5_000);
  assert(await shop.ask(payments.remove("payment")));
  assertEquals(shop.seen, ["charge", "refund"]);
});

// `Promise.all` rejects when its other branches have come to rest

test("the catch around Promise.all compensates after all its steps have stopped", async (shop) => {
  const charges = shop.queue("charges", shop.effect("charge", 3_000));
  const orders = shop.flow("orders", (step) =>
    saga(step, () =>
      Promise.all([
        step.call("charge", charges, null),
        step.do("reserve", shop.flaky("reserve", 200)),
      ]), shop.effect("refund")));
  await shop.start(orders);
  await shop.pass(5_000);
  assertEquals(shop.seen, ["charge", "refund"]);
});

// A run ends last

for (const join of ["all", "race"] as const) {
  test(`a cancelled run ends once each branch of Promise.${join} has compensated`, async (shop) => {
    const trips = shop.flow("trips", (step) => {
      const branches = ["flight", "hotel"].map(async (what) => {
        try {
          await step.sleep(`hold ${what}`, HOUR);
        } finally {
          if (what === "hotel") {
            await step.shielded.do("call", shop.effect("call", 2_000));
          }
          await step.shielded.do(`undo ${what}`, shop.effect(`undo ${what}`));
        }
      });
      return join === "all" ? Promise.all(branches) : Promise.race(branches);
    });
    await shop.start(trips);
    await shop.ask(trips.cancel("order"));
    assertEquals(await shop.stateOf(trips), "running");
    await shop.pass(3_000);
    assertEquals(await shop.stateOf(trips), "cancelled");
    assertEquals(shop.seen, ["undo flight", "call", "undo hotel"]);
  });
}

test("a run is done once the loser of a race has run its finally", async (shop) => {
  const bookings = shop.flow("bookings", (step) => {
    async function approve(): Promise<void> {
      try {
        await step.waitFor("approved");
      } finally {
        await step.shielded.do("release", shop.effect("release", 2_000));
      }
    }
    return Promise.race([approve(), step.sleep("deadline", 100)]);
  });
  await shop.start(bookings);
  assertEquals(await shop.stateOf(bookings), "running");
  await shop.pass(3_000);
  assertEquals(
    [await shop.stateOf(bookings), shop.seen],
    ["done", ["release"]],
  );
});

test("a last step that nothing awaits fails its run, and a retry repeats it", async (shop) => {
  const invites = shop.flow("invites", (step) => {
    step.do("ada", shop.effect("mail ada"));
    step.do("bob", shop.flaky("mail bob", 50));
  });
  await shop.start(invites);
  assertEquals(await shop.stateOf(invites), "failed");
  shop.isDown = false;
  await shop.ask(invites.retry("order"));
  assertEquals(await shop.stateOf(invites), "done");
  assertEquals(shop.seen, ["mail ada", "mail bob"]);
});

test("a failed child that is let go finishes the branches that its failure has paused", async (shop) => {
  const imports = shop.queue("imports", shop.effect("import", 2_000));
  const syncs = shop.flow("syncs", async (step) => {
    async function locked(): Promise<void> {
      await step.call("import", imports, null);
      await step.shielded.do("unlock", shop.effect("unlock"));
    }
    await Promise.race([locked(), step.do("check", shop.flaky("check"))]);
  });
  const orders = shop.flow(
    "orders",
    (step) => step.call("sync", syncs).catch(() => {}),
  );
  await shop.start(orders);
  await shop.pass(3_000);
  assertEquals(shop.seen, ["import", "unlock"]);
});

// A cancel lasts, and a failure is only a pause

test("the catch of an optional step does not swallow a cancel", async (shop) => {
  const orders = shop.flow("orders", async (step) => {
    await step.do("recommend", stream(shop)).catch(() => {});
    await step.do("ship", shop.effect("ship"));
  });
  await shop.start(orders);
  await shop.ask(orders.cancel("order"));
  assertEquals([await shop.stateOf(orders), shop.seen], ["cancelled", []]);
});

test("a failed run can be cancelled: it compensates, and no retry continues it", async (shop) => {
  const orders = shop.flow(
    "orders",
    (step) =>
      untilCancel(
        step,
        step.do("ship", shop.flaky("ship")),
        shop.effect("refund"),
      ),
  );
  await shop.start(orders);
  assertEquals(await shop.stateOf(orders), "failed");
  assert(await shop.ask(orders.cancel("order")));
  shop.isDown = false;
  await shop.ask(orders.retry("order"));
  assertEquals(
    [await shop.stateOf(orders), shop.seen],
    ["cancelled", ["refund"]],
  );
});

for (
  const when of ["while a sibling holds its failure back", "just after a retry"]
) {
  test(`a cancel reaches a failed child ${when}`, async (shop) => {
    const sales = shop.flow(
      "sales",
      (step) =>
        untilCancel(
          step,
          step.do("ship", shop.flaky("ship")),
          shop.effect("recall", 1_000),
        ),
    );
    const isHeld = when.startsWith("while");
    const orders = shop.flow("orders", (step) =>
      untilCancel(
        step,
        Promise.all([
          step.call("sell", sales),
          step.do("print", () => shop.pause(isHeld ? 3_000 : 0)),
        ]),
        shop.effect("refund"),
      ));
    await shop.start(orders);
    shop.isDown = false;
    // `retry` first looks at the children, so only the request that follows it can overtake the new start.
    const retried = isHeld ? Promise.resolve() : orders.retry("order");
    await shop.ask(retried.then(() => orders.cancel("order")));
    await shop.pass(5_000);
    assertEquals(await shop.stateOf(orders), "cancelled");
    assertEquals(shop.seen, ["recall", "refund"]);
  });
}

test("a cancel rejects a failed step whose failure a sibling holds back", async (shop) => {
  const orders = shop.flow("orders", (step) =>
    untilCancel(
      step,
      Promise.all([
        step.do("ship", shop.flaky("ship")),
        step.do("charge", shop.effect("charge", 3_000)),
      ]),
      shop.effect("refund"),
    ));
  await shop.start(orders);
  await shop.ask(orders.cancel("order"));
  await shop.pass(5_000);
  assertEquals(
    [await shop.stateOf(orders), shop.seen],
    ["cancelled", ["charge", "refund"]],
  );
});

Deno.test("a cancelled run repeats an interrupted step only once", async () => {
  const cluster = new DatabaseCluster({ jobsWith, sizes: TINY }, {});
  const { clock } = cluster;
  const seen: string[] = [];
  const effect = (name: string) => () => {
    seen.push(name);
    return new Promise<void>((done) => clock.after(2_000, done));
  };
  const orders = workflow(async (step) => {
    await step.do("charge", effect("charge"));
    await step.shielded.do("unlock", effect("unlock"));
  });
  const start = () =>
    cluster.startWith(false, (scope) => scope.use("orders", orders));
  const { feature, crash } = await start();
  const id = await clock.settle(feature.start());
  await clock.passUntil(() => seen.length > 0);
  await clock.settle(feature.cancel(id));
  crash();
  await start();
  await clock.pass(60_000);
  assertEquals(seen, ["charge", "charge", "unlock"]);
});

test("a run repeats a cancel that a restore has lost", async (shop) => {
  const sales = shop.flow(
    "sales",
    (step) => untilCancel(step, step.waitFor("paid"), shop.effect("recall")),
  );
  const orders = shop.flow("orders", (step) => step.call("sell", sales));
  await shop.start(orders);
  const take = Runner.prototype[CHILD];
  Runner.prototype[CHILD] = () => {};
  await shop.ask(orders.cancel("order"))
    .finally(() => Runner.prototype[CHILD] = take);
  assertEquals(await shop.stateOf(orders), "running");
  await shop.pass(LIMITS.firstAsk);
  assertEquals(
    [await shop.stateOf(orders), shop.seen],
    ["cancelled", ["recall"]],
  );
});

test("Promise.allSettled does not hide a failed compensation", async (shop) => {
  const trips = shop.flow("trips", (step) =>
    Promise.allSettled(
      [shop.effect("refund flight"), shop.flaky("refund hotel")].map((undo) =>
        saga(step, () => step.sleep("hold", HOUR), undo)
      ),
    ));
  await shop.start(trips);
  await shop.ask(trips.cancel("order"));
  assertEquals(await shop.stateOf(trips), "failed");
  shop.isDown = false;
  await shop.ask(trips.retry("order"));
  assertEquals(await shop.stateOf(trips), "cancelled");
  assertEquals(shop.seen, ["refund flight", "refund hotel"]);
});

for (const cause of ["a timeout", "a cancel"]) {
  test(`a compensation that fails after ${cause} fails the parent too, until a retry makes it`, async (shop) => {
    const bookings = shop.flow(
      "bookings",
      (step) =>
        saga(step, () => step.waitFor("confirmed"), shop.flaky("refund")),
    );
    const trips = shop.flow(
      "trips",
      (step) =>
        step.call("book", bookings, null, { id: "booking", timeout: 2_000 })
          .catch(() => step.shielded.do("apologize", shop.effect("apologize"))),
    );
    await shop.start(trips);
    if (cause === "a cancel") await shop.ask(trips.cancel("order"));
    await shop.pass(3_000);
    assertEquals(await shop.stateOf(trips), "failed");
    assertEquals(await shop.stateOf(bookings, "booking"), "failed, pending");
    shop.isDown = false;
    await shop.ask(trips.retry("order"));
    assertEquals(shop.seen, ["refund", "apologize"]);
  });
}

test("a timeout outlasts a failed compensation below it", async (shop) => {
  const hotels = shop.flow(
    "hotels",
    (step) => saga(step, () => step.waitFor("confirmed"), shop.flaky("refund")),
  );
  const trips = shop.flow("trips", async (step) => {
    await step.call("hotel", hotels, null, { timeout: 1_000 }).catch(() => {});
    await step.waitFor("other hotel");
  });
  const orders = shop.flow(
    "orders",
    (step) =>
      step.call("trip", trips, null, { timeout: 60_000 })
        .catch(({ name }: Error) => name),
  );
  await shop.start(orders);
  await shop.pass(10_000);
  assertEquals(await shop.stateOf(orders), "failed");
  shop.isDown = false;
  await shop.ask(orders.retry("order"));
  await shop.pass(60_000);
  assertEquals((await shop.ask(orders.get("order")))?.result, "TimeoutError");
});

test("a compensation that fails while a cancel arrives fails its run, despite a finally", async (shop) => {
  const orders = shop.flow(
    "orders",
    (step) =>
      saga(
        step,
        () => step.do("ship", shop.flaky("ship")),
        shop.flaky("refund", 5_000),
      )
        .finally(() => step.shielded.do("unlock", shop.effect("unlock"))),
  );
  await shop.start(orders);
  await shop.ask(orders.cancel("order"));
  await shop.pass(10_000);
  const { state, error } = await shop.ask(orders.get("order")) ?? {};
  assertEquals([state, error?.message], ["failed", "cannot refund"]);
  await shop.ask(orders.cancel("order"));
  assertEquals(
    [await shop.stateOf(orders), shop.seen],
    ["cancelled", ["unlock"]],
  );
});

test("a parent that asks again does not repeat a failed compensation", async (shop) => {
  const hotels = shop.flow(
    "hotels",
    (step) =>
      saga(step, () => step.waitFor("confirmed"), async () => {
        await shop.effect("try to refund")();
        throw new Error("cannot refund");
      }),
  );
  const flights = shop.flow(
    "flights",
    (step) =>
      step.waitFor("confirmed")
        .finally(() => step.shielded.sleep("notice", HOUR / 2)),
  );
  // It has failed, but cannot answer while the flight compensates.
  const trips = shop.flow(
    "trips",
    (step) =>
      Promise.all([step.call("hotel", hotels), step.call("flight", flights)]),
  );
  const orders = shop.flow("orders", (step) => step.call("trip", trips));
  await shop.start(orders);
  await shop.ask(orders.cancel("order"));
  await shop.pass(HOUR);
  assertEquals(await shop.stateOf(orders), "failed");
  assertEquals(shop.seen, ["try to refund"]);
});

// A retry goes through the root

test("the retry of a job keeps its delay on its way through the run", async (shop) => {
  const mails = shop.queue("mails", shop.flaky("mail"));
  const signups = shop.flow("signups", (step) => step.call("mail", mails, 1));
  await shop.start(signups);
  const [{ id = "" } = {}] = await shop.failed(mails);
  shop.isDown = false;
  assert(await shop.ask(mails.retry(id, { delay: 60_000 })));
  await shop.pass(50_000);
  assertEquals([await shop.stateOf(signups), shop.seen], ["running", []]);
  await shop.pass(20_000);
  assertEquals([await shop.stateOf(signups), shop.seen], ["done", ["mail"]]);
});

test("the retry of a run does not wait for the backoff of its cancelled job", async (shop) => {
  const options = { attempts: 2, backoff: HOUR };
  const mails = shop.queue("mails", shop.flaky("mail"), options);
  const signups = shop.flow("signups", (step) => step.call("mail", mails, 1));
  await shop.start(signups);
  const { steps = [] } = await shop.ask(signups.get("order")) ?? {};
  assert(await shop.ask(mails.cancel(steps[0]?.child?.id ?? "")));
  shop.isDown = false;
  await shop.ask(signups.retry("order"));
  assertEquals([await shop.stateOf(signups), shop.seen], ["done", ["mail"]]);
});

test("retryAll of a queue continues the runs of its jobs, at any depth", async (shop) => {
  const mails = shop.queue("mails", (text) => shop.flaky(`${text}`)());
  const welcomes = shop.flow(
    "welcomes",
    (step) => step.call("mail", mails, "welcome"),
  );
  const signups = shop.flow("signups", async (step) => {
    await step.call("welcome", welcomes);
    await step.do("open", shop.effect("open"));
  });
  await shop.start(signups);
  await shop.ask(mails.add("news"));
  shop.isDown = false;
  assertEquals(await shop.ask(mails.retryAll()), 2);
  assertEquals(await shop.stateOf(signups), "done");
  assertEquals(shop.seen.toSorted(), ["news", "open", "welcome"]);
});

test("no retry continues the failed child of a cancelled run", async (shop) => {
  const parcels = shop.flow("parcels", (step) =>
    Promise.all([
      step.do("ship", shop.flaky("ship")),
      step.shielded.do("declare", shop.flaky("declare")),
    ]));
  const deliveries = shop.flow("deliveries", (step) =>
    Promise.all([
      step.call("parcel", parcels, null, { id: "parcel" }),
      step.do("print", () => shop.pause(3_000)),
    ]));
  const orders = shop.flow(
    "orders",
    (step) =>
      saga(step, () => step.call("deliver", deliveries), shop.effect("refund")),
  );
  await shop.start(orders);
  assertEquals(await shop.stateOf(parcels, "parcel"), "failed, pending");
  await shop.ask(orders.cancel("order"));
  await shop.pass(5_000);
  shop.isDown = false;
  await shop.ask(parcels.retry("parcel"));
  await shop.pass(5_000);
  assertEquals(
    [await shop.stateOf(orders), shop.seen],
    ["cancelled", ["refund"]],
  );
});

test("a retry repeats a failed step although a parallel branch has gone on", async (shop) => {
  const imports = shop.flow("imports", async (step) => {
    const fetches = {
      may: shop.effect("fetch", 200),
      june: shop.flaky("fetch"),
    };
    const branches = Object.entries(fetches).map(async ([file, fetch]) => {
      await step.do(`fetch ${file}`, fetch);
      await step.do(`load ${file}`, shop.effect(file));
    });
    await Promise.allSettled(branches);
    await Promise.all(branches);
  });
  await shop.start(imports);
  shop.isDown = false;
  await shop.ask(imports.retry("order"));
  assertEquals(await shop.stateOf(imports), "done");
  assertEquals(shop.seen, ["fetch", "may", "fetch", "june"]);
});

test("no retry runs a job once its run has gone on without it", async (shop) => {
  const charges = shop.queue("charges", shop.flaky("charge"));
  const orders = shop.flow(
    "orders",
    (step) =>
      step.call("charge", charges, null)
        .catch(() => step.sleep("another card", DAY)),
  );
  await shop.start(orders);
  const [{ id = "", handling } = {}] = await shop.failed(charges);
  shop.isDown = false;
  assertEquals(handling, "handled");
  assertEquals(await shop.ask(charges.retry(id)), false);
  assertEquals(await shop.ask(charges.retryAll()), 0);
  assertEquals(shop.seen, []);
});

test("a retry repeats a step that has failed before the function awaited it", async (shop) => {
  const charges = shop.queue("charges", shop.flaky("charge"));
  const orders = shop.flow("orders", async (step) => {
    const charge = step.call("charge", charges, null);
    await step.sleep("pick", 100);
    await step.do("pack", shop.effect("pack"));
    await charge;
  });
  await shop.start(orders);
  assertEquals(await shop.stateOf(orders), "failed");
  shop.isDown = false;
  await shop.ask(charges.retryAll());
  assertEquals(
    [await shop.stateOf(orders), shop.seen],
    ["done", ["pack", "charge"]],
  );
});

test("includeHandled retries a handled run, which then stands alone", async (shop) => {
  const sales = shop.flow(
    "sales",
    (step) => step.do("ship", shop.flaky("ship")),
  );
  const orders = shop.flow(
    "orders",
    (step) => step.call("sell", sales, null, { id: "sale" }).catch(() => {}),
  );
  await shop.start(orders);
  shop.isDown = false;
  assertEquals(await shop.ask(sales.retry("sale")), false);
  assert(await shop.ask(sales.retry("sale", { includeHandled: true })));
  assertEquals(
    [await shop.stateOf(sales, "sale"), shop.seen],
    ["done", ["ship"]],
  );
});

test("a retry that reaches a run after it has gone on is reported", async (shop) => {
  const charges = shop.queue("charges", shop.flaky("charge"));
  const orders = shop.flow("orders", async (step) => {
    await Promise.allSettled([
      step.call("charge", charges, null),
      step.waitFor("packed"),
    ]);
  });
  await shop.start(orders);
  shop.isDown = false;
  // The release and the plea cross.
  const [, count] = await shop.ask(
    Promise.all([orders.remove("order"), charges.retryAll()]),
  );
  assertEquals([count, shop.seen], [1, []]);
  assertMatch(
    shop.cluster.log.of("warn").join(),
    /is not retried, as that run has gone on/,
  );
});
