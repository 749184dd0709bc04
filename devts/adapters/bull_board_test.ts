/** Presses the buttons of Bull Board in Chromium. `PICTURES=FOLDER` saves screenshots. */
import { createBullBoard } from "@bull-board/api";
import { ExpressAdapter } from "@bull-board/express";
import { createNode } from "@devts/devts";
import { JobsAdapter } from "@devts/devts/adapters/bull-board";
import type { Jobs } from "@devts/devts/jobs";
import { memoryStorage } from "@devts/node/storage";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
// @ts-types="@types/express"
import express from "express";
import {
  type Browser,
  findChromium,
  openPage,
} from "../../examples/tests/_chromium.ts";
import { eventually } from "../../node/tests/_support.ts";
import { jobsWith } from "../jobs/jobs.ts";
import { SIZES } from "../jobs/owner/sizes.ts";

interface Mail {
  readonly to: string;
  readonly size?: bigint;
}

const chromium = findChromium();
const HOUR = 3_600_000;

/** Serves a board with a queue whose handler fails without `@`, and never returns for `slow@`. */
async function serve(
  stack: AsyncDisposableStack,
  readOnlyMode = false,
  sizes = SIZES,
  fair = false,
) {
  const node = stack.use(createNode({
    cluster: "shop",
    id: "app-0",
    logLevel: "none",
    storage: memoryStorage(),
  }));
  const mails = node.use(
    "mails",
    jobsWith<Mail, string>({ attempts: 1, fair }, sizes),
  );
  const attempts: string[] = [];
  mails.work(({ to }, { signal, progress }) => {
    attempts.push(to);
    if (!to.includes("@")) throw new Error(`no such address: ${to}`);
    if (to !== "slow@") return `sent to ${to}`;
    progress(40);
    return new Promise((_, reject) => signal.addEventListener("abort", reject));
  });
  const serverAdapter = new ExpressAdapter().setBasePath("/queues");
  createBullBoard({
    queues: [new JobsAdapter(mails, { readOnlyMode })],
    serverAdapter,
    options: {
      uiConfig: {
        hideRedisDetails: true,
        pollingInterval: { forceInterval: 1 },
      },
      validateResponses: true,
    },
  });
  const server = express().use("/queues", serverAdapter.getRouter()).listen(
    0,
    "127.0.0.1",
  );
  await new Promise((resolve) => server.once("listening", resolve));
  stack.defer(async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });
  const address = server.address();
  assert(typeof address === "object" && address !== null);
  const url = `http://127.0.0.1:${address.port}/queues`;
  return { mails, url, attempts };
}

/** Adds jobs that fail, and waits until they have. */
async function addFailed(
  mails: Jobs<Mail, string>,
  ...ids: string[]
): Promise<void> {
  await mails.addMany(ids.map((id) => ({ id, data: { to: id } })));
  await Promise.allSettled(ids.map((id) => mails.result(id)));
}

/** Operates the board in a browser. */
class Person {
  readonly #browser: Browser;

  constructor(browser: Browser) {
    this.#browser = browser;
  }

  sees(text: string): Promise<void> {
    return this.#until(
      `document.body?.innerText.includes(${JSON.stringify(text)})`,
    );
  }

  arrivesAt(path: string): Promise<void> {
    return this.#until(`location.pathname === "/queues${path}"`);
  }

  /** Opens a path of the board without loading it again. */
  async opens(path: string, text: string): Promise<void> {
    await this.#until(
      `(history.pushState(null, "", "/queues${path}"), dispatchEvent(new PopStateEvent("popstate")))`,
    );
    await this.sees(text);
  }

  /** Clicks the last button, link or item of a menu whose text starts like this. */
  clicks(text: string): Promise<void> {
    return this.#click(
      `[...document.querySelectorAll("button, a, [role=menuitem]")].findLast((one) => one.textContent.trim().startsWith(${
        JSON.stringify(text)
      }))`,
    );
  }

  /** Clicks an element that only has an icon. */
  clicksIcon(selector: string, at = 0): Promise<void> {
    return this.#click(
      `[...document.querySelectorAll(${JSON.stringify(selector)})].at(${at})`,
    );
  }

  /** Clicks a button of the first job, which must have `count` of them. */
  async clicksOnJob(at: number, count: number): Promise<void> {
    await this.#until(
      `document.querySelector("[class*=jobActions]")?.children.length === ${count}`,
    );
    await this.clicksIcon("[class*=jobActions] button", at);
  }

  async choosesFromMenu(text: string): Promise<void> {
    await this.clicksIcon("main button[aria-haspopup=menu]", -1);
    await this.clicks(text);
  }

  /** Closes the open dialog with a button. By default that is the first one, which confirms a question. */
  async submits(text?: string): Promise<void> {
    await this.#until(`document.querySelector("[role$=dialog]")`);
    if (text) await this.clicks(text);
    else await this.clicksIcon("[role=alertdialog] button:not([role])");
    await this.#until(`!document.querySelector("[role$=dialog]")`);
  }

  /** Waits until the JSON editors of the open dialog have filled its form, which ignores a click until then. */
  seesEditors(count: number): Promise<void> {
    return this.#until(
      `[...document.querySelectorAll("[role$=dialog] input")].filter(({ value }) => value.startsWith("{")).length === ${count}`,
    );
  }

  /** Replaces the content of a JSON editor in the open dialog. */
  async types(value: unknown, at = 0): Promise<void> {
    const text = JSON.stringify(JSON.stringify(value));
    const editor =
      `document.querySelectorAll("[role$=dialog] .cm-content")[${at}]`;
    await this.#until(
      `${editor} && (${editor}.focus(), getSelection().selectAllChildren(${editor}), document.execCommand("insertText", false, ${text}))`,
    );
    await this.#until(
      `[...document.querySelectorAll("[role$=dialog] input")].some(({ value }) => value === ${text})`,
    );
  }

  async looks(name: string): Promise<void> {
    const folder = Deno.env.get("PICTURES");
    if (folder) {
      await Deno.writeFile(
        `${folder}/${name}.png`,
        await this.#browser.picture(),
      );
    }
  }

  #click(element: string): Promise<void> {
    return this.#until(`((one) => one && (one.click(), true))(${element})`);
  }

  async #until(expression: string): Promise<void> {
    const { promise, reject } = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => reject(new Error(`It never holds: ${expression}`)),
      120_000,
    );
    try {
      await Promise.race([this.#browser.until(expression), promise]);
    } catch (error) {
      await this.looks("failure");
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }
}

Deno.test({
  name: "every button of Bull Board works",
  ignore: chromium === null,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const { mails, url } = await serve(stack);
    const has = (
      status: "ready" | "delayed" | "running" | "done" | "failed",
      count: number,
    ) => eventually(async () => (await mails.stats())[status] === count);
    await addFailed(mails, "<b>ada</b>", "bob", "eve");
    await mails.add({ to: "slow@", size: 1n }, { key: "newsletter" });
    await mails.addMany(
      [1, 2, 3].map((n) => ({
        id: `later-${n}`,
        data: { to: "@" },
        delay: HOUR,
      })),
    );
    await mails.schedule("report", "0 2 1 1 *", {
      data: { to: "boss@" },
      timeZone: "Europe/Berlin",
    });
    const person = new Person(
      stack.use(
        await openPage(chromium ?? "", url, [
          "--window-size=1280,1500",
          "--lang=en-US",
        ]),
      ),
    );
    await person.sees("7 Jobs");
    await person.opens("/queue/mails?status=latest", "<b>ada</b>");
    await person.looks("latest");

    // A failed job: update its data, retry, duplicate, clean; then all of them.
    await person.opens("/queue/mails?status=failed", "no such address: eve");
    await person.looks("failed");
    await person.clicksOnJob(2, 4);
    await person.types({ to: "eve@" });
    await person.submits("Update");
    await eventually(async () => (await mails.get("eve"))?.data?.to === "eve@");
    await person.clicksOnJob(0, 4);
    await person.submits();
    await has("done", 1);
    await person.opens("/queue/mails/bob", "no such address: bob");
    await person.clicksOnJob(1, 4);
    await person.seesEditors(2);
    await person.submits("Duplicate");
    await has("failed", 3);
    await person.clicksOnJob(3, 4);
    await person.submits();
    // The board leaves the page of a removed job once it has the answer, and would replace any other by then.
    await person.arrivesAt("/queue/mails");
    assertEquals(await mails.get("bob"), null);
    await person.opens("/queue/mails?status=failed", "Retry all");
    await person.clicks("Retry all");
    await person.submits();
    await eventually(() =>
      mails.get("<b>ada</b>").then((job) => Number(job?.due) > 0)
    );
    await has("failed", 2);
    const failedAt = Date.now();

    // A delayed job: reschedule, promote; then all of them.
    await person.opens("/queue/mails?status=delayed", "later-3");
    await person.looks("delayed");
    const { due } = await mails.get("later-3") ?? {};
    await person.clicksOnJob(1, 5);
    await person.submits("Save");
    await eventually(async () => (await mails.get("later-3"))?.due !== due);
    await person.clicksOnJob(0, 5);
    await person.submits();
    assertEquals(await mails.result("later-3"), "sent to @");
    await person.clicks("Promote all");
    await person.submits();
    await has("done", 4);
    await person.opens("/queue/mails?status=completed", "later-1");
    await person.clicksOnJob(1, 2);
    await person.submits();
    await has("done", 3);

    // "Clean all" spares the jobs of the last 5 s.
    await person.opens("/queue/mails?status=failed", "Retry all");
    await eventually(() => Promise.resolve(Date.now() > failedAt + 5_000));
    await person.clicks("Clean all");
    await person.submits();
    await has("failed", 0);

    // The schedule.
    await person.clicks("Schedulers");
    await person.sees("Europe/Berlin");
    await person.looks("schedules");
    await person.clicksIcon("tbody button", -1);
    await person.submits();
    await eventually(async () => (await mails.schedules()).length === 0);

    // The queue: pause, add, empty, resume, obliterate.
    await person.opens("/queue/mails?status=active", "newsletter");
    await person.looks("active");
    for (
      const [action, paused] of [
        ["Pause", true],
        ["Resume", false],
        ["Pause", true],
      ] as const
    ) {
      await person.choosesFromMenu(action);
      await person.submits();
      await eventually(async () => (await mails.stats()).paused === paused);
    }
    await person.choosesFromMenu("Add job");
    await person.types({ to: "new@" });
    await person.types({ jobId: "new", attempts: 5 }, 1);
    await person.submits("Add");
    await eventually(async () => (await mails.get("new"))?.data?.to === "new@");
    await person.choosesFromMenu("Empty");
    await person.submits();
    await has("ready", 0);
    await person.choosesFromMenu("Obliterate");
    await person.clicksIcon(
      "[role$=dialog] :is([role=checkbox], [role=switch], [type=checkbox])",
    );
    await person.submits();
    await eventually(async () =>
      Object.values(await mails.stats()).every((value) => !value)
    );
  },
});

Deno.test("Bull Board pages through jobs, retries hundreds, and shows why a change is refused", async () => {
  await using stack = new AsyncDisposableStack();
  const { mails, url } = await serve(stack);
  const api = async (method: string, path: string, body?: object) => {
    const headers = { "content-type": "application/json" };
    const response = await fetch(`${url}/api/queues${path}`, {
      method,
      headers,
      body: JSON.stringify(body),
    });
    return { status: response.status, text: await response.text() };
  };
  await addFailed(mails, ...Array.from({ length: 250 }, (_, n) => `${n}`));
  const { text } = await api(
    "GET",
    "?activeQueue=mails&status=failed&page=2&jobsPerPage=2",
  );
  const page: { id: string }[] = JSON.parse(text).queues[0].jobs;
  assertEquals(page.map(({ id }) => id), ["247", "246"]);
  await api("PUT", "/pause");
  assertEquals(JSON.parse((await api("PUT", "/mails/retry/failed")).text), {
    retried: 250,
    skipped: 0,
  });
  assertEquals(
    await Array.fromAsync(mails.list("waiting"), ({ id }) => Number(id)),
    Array.from({ length: 250 }, (_, n) => n),
  );
  const wrong = await api("POST", "/mails/add", {
    data: {},
    options: { lifo: true },
  });
  assertStringIncludes(wrong.text, "with the option");
  assertEquals((await mails.counts()).waiting, 250);
  await api("PUT", "/resume");
  await mails.add({ to: "slow@" }, { id: "slow" });
  await eventually(async () => (await mails.get("slow"))?.state === "running");
  assertStringIncludes(
    (await api("PATCH", "/mails/slow/update-data", { jobData: {} })).text,
    "it is running",
  );
  await mails.pause();
  assertEquals((await api("PUT", "/mails/obliterate", {})).status, 409);
});

Deno.test("Bull Board adds a job with a group, and shows that", async () => {
  await using stack = new AsyncDisposableStack();
  const { url } = await serve(stack, false, SIZES, true);
  const response = await fetch(`${url}/api/queues/mails/add`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ data: { to: "ada@" }, options: { group: "acme" } }),
  });
  assertStringIncludes(await response.text(), '"group":"acme"');
});

Deno.test('"Retry all" retries each job once, also if it fails again at once', async () => {
  await using stack = new AsyncDisposableStack();
  const { mails, url, attempts } = await serve(stack);
  await addFailed(mails, ...Array.from({ length: 1_250 }, (_, n) => `${n}`));
  const response = await fetch(`${url}/api/queues/mails/retry/failed`, {
    method: "PUT",
  });
  assertEquals(await response.json(), { retried: 1_250, skipped: 0 });
  await eventually(async () => (await mails.counts()).failed === 1_250);
  assertEquals(attempts.length, 2_500);
});

Deno.test("Bull Board shows each page of a long queue, and retries, promotes and empties it", async () => {
  await using stack = new AsyncDisposableStack();
  const sizes = {
    ...SIZES,
    longOpen: 100,
    burst: 0,
    shortWeight: 0,
    page: 50,
    window: 50_000,
    spare: 50_000,
  };
  const { mails, url } = await serve(stack, false, sizes);
  const api = async (method: string, path: string): Promise<string> => {
    const response = await fetch(`${url}/api/queues${path}`, { method });
    assert(response.ok);
    return await response.text();
  };
  const ids = Array.from({ length: 2_505 }, (_, n) => `${n}`);
  await addFailed(mails, ...ids);
  await mails.pause();
  await mails.addMany(ids.map((to) => ({ data: { to }, delay: HOUR })));
  const failed = await Array.fromAsync(
    mails.list("failed", { newestFirst: true }),
    ({ id }) => id,
  );
  for (const page of [1, 110, 200, 251, 252]) {
    const text = await api(
      "GET",
      `?activeQueue=mails&status=failed&page=${page}&jobsPerPage=10`,
    );
    const shown: { id: string }[] = JSON.parse(text).queues[0].jobs;
    assertEquals(
      shown.map(({ id }) => id),
      failed.slice(10 * page - 10, 10 * page),
    );
  }
  assertEquals(JSON.parse(await api("PUT", "/mails/retry/failed")), {
    retried: ids.length,
    skipped: 0,
  });
  await api("PUT", "/mails/promote");
  assertEquals((await mails.stats()).ready, 2 * ids.length);
  await api("PUT", "/mails/empty");
  assertEquals((await mails.counts()).waiting, 0);
});

Deno.test("a board in readOnlyMode changes nothing", async () => {
  await using stack = new AsyncDisposableStack();
  const { mails, url } = await serve(stack, true);
  const response = await fetch(`${url}/api/queues/mails/pause`, {
    method: "PUT",
  });
  await response.body?.cancel();
  assertEquals([response.status, (await mails.stats()).paused], [405, false]);
});
