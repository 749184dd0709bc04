// deno-lint-ignore-file no-console -- the tests read these lines

/** The definitions of the application that the tests of frameworks build. */
import { type App, define, DefinedObject } from "@devts/devts/define";

export class SoldOut extends Error {}

class Concert extends DefinedObject {
  buy(count: number): number {
    if (count > 9) throw new SoldOut(this.key);
    const sold = (this.store.get<number>("sold") ?? 0) + count;
    this.store.set("sold", sold);
    return sold;
  }
  announceDrain(): void {
    this.drainSignal.onabort = () => console.log("the node drains");
  }
}
const concerts = define.objects("concerts", Concert);

/** Catches a declared error, and leaves a rejection unhandled. */
const visits = define.workflow("visits", async (step) => {
  Promise.reject(new Error("a rejection of a run"));
  return await step.call("buy", concerts.at("sunday")).buy(10)
    .catch((error: unknown) => error instanceof SoldOut);
});

/** Waits for the response of a URL, so that a test decides when the job finishes. */
const downloads = define.jobs("downloads", async (url: string) => {
  await fetch(url);
  console.log(`has downloaded ${url}`);
});

export const features = {
  errors: define.errors({ SoldOut }),
  concerts,
  visits,
  downloads,
};

/** Buys a seat, and describes how this copy of the module sees an error of the mounted one. */
export async function probe(app: App<typeof features>): Promise<string> {
  const concert = app.concerts.get("friday");
  const seat = await concert.buy(1);
  const error: unknown = await concert.buy(10).catch((error) => error);
  const inRun = await app.visits.result(await app.visits.start());
  return [
    `seat=${seat}`,
    `copy=${app.errors.SoldOut !== SoldOut}`,
    `minified=${SoldOut.name !== "SoldOut"}`,
    `caught=${error instanceof SoldOut}`,
    `caughtInRun=${inRun}`,
  ].join(" ");
}
