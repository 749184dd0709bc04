/** Mistakes that must not compile. `tests/features/definitions_compiler_test.ts` checks that each error has the text in backticks. */
import type { Node } from "@devts/node";
import { KeyedObject } from "@devts/node/objects";
import { DefinedObject, mount } from "../mod.ts";
import {
  checkout,
  define,
  type Env,
  events,
  mails,
  orders,
  shop,
  stock,
} from "./_shop.ts";

type Is<A, B> = (<T>() => T extends A ? 1 : 2) extends
  (<T>() => T extends B ? 1 : 2) ? true : false;

/** Is never called. Each marked line must not compile. */
export function mistakes(node: Node, env: Env): unknown {
  const app = mount(node, shop, { env });
  const result = app.checkout.result("o1");
  const free = app.stock.get("tea").free();
  const noAny: [
    Is<typeof result, Promise<{ cents: number }>>,
    Is<typeof free, Promise<number>>,
  ] = [true, true];
  class Careless extends DefinedObject<Env> {
    run() {
      // @ts-expect-error: a plain call of a queue: `'add' does not exist`
      mails.add("hello");
      // @ts-expect-error: a plain call of an object: `'get' does not exist`
      stock.get("tea").reserve(1);
      // @ts-expect-error: a forgotten publish: `'reserve' does not exist`
      stock.at("tea").reserve(1);
      // @ts-expect-error: a misspelled method: `Did you mean 'reserve'`
      this.publish(stock.at("tea")).reserv(1);
      // @ts-expect-error: a wrong argument: `parameter of type 'number'`
      this.publish(stock.at("tea")).reserve("1");
      // @ts-expect-error: the form of `node.use`: `Expected 1 arguments`
      this.publish(stock.at("tea"), "reserve", 1);
      // @ts-expect-error: a forgotten key: `at(key)`
      this.publish(stock).reserve(1);
      // @ts-expect-error: an async method: `is async`
      this.publish(stock.at("tea")).recount();
      // @ts-expect-error: a published call has no result: `on type 'void'`
      this.publish(stock.at("tea")).reserve(1).toFixed();
      // @ts-expect-error: wrong data of a job: `parameter of type 'string'`
      this.publish(mails, 5);
      // @ts-expect-error: forgotten data: `Expected 2-3 arguments`
      this.publish(mails);
      // @ts-expect-error: wrong data of a message: `write 'cents'`
      this.publish(events, { cent: 5 });
      // @ts-expect-error: a misspelled option beside a right one: `write 'delay'`
      this.publish(mails, "hello", { key: "ada", dealy: 5 });
      // @ts-expect-error: a start that was meant as a message: `'mesage' does not exist`
      this.publish(checkout, 5, { id: "o1", mesage: "paid" });
      // @ts-expect-error: an undeclared message: `"paid"`
      this.publish(checkout.at("o1")).send("payed", 5);
      // @ts-expect-error: wrong data of that: `parameter of type 'number'`
      this.publish(checkout.at("o1")).send("paid", "5");
      // @ts-expect-error: a misspelled part of env: `Did you mean 'sent'`
      this.env.snt;
    }
  }
  define.workflow("careless", async (step) => {
    // @ts-expect-error: an async method in a step: `is async`
    await step.call("count", stock.at("tea")).recount();
    // @ts-expect-error: wrong data of a child: `parameter of type 'string'`
    await step.call("mail", mails, 5);
    // @ts-expect-error: a topic has no result: `a topic has no result`
    await step.call("tell", events, { cents: 5 });
    // @ts-expect-error: env outside a step: `'env' does not exist`
    step.env;
    // @ts-expect-error: an undeclared wait: `DefinedStep<Env, { name: Data }>`
    await step.waitFor("paid");
    // @ts-expect-error: a misspelled option of a step: `write 'attempts'`
    await step.do("work", { atempts: 5 }, () => 1);
    // @ts-expect-error: a wrapper in a race: `without then()`
    await step.race({ late: step.sleep("late", 5).then(() => "late") });
  });
  // @ts-expect-error: a misspelled message of a handle: `parameter of type '"paid"'`
  app.checkout.send("o1", "payed", 5);
  // @ts-expect-error: a misspelled option of that: `write 'early'`
  app.checkout.send("o1", "paid", 5, { erly: true });
  define.jobs("careless", async (_: null, { read }) => {
    // @ts-expect-error: a read of an async method: `is async`
    await read(stock.at("tea")).recount();
  });
  // @ts-expect-error: a misspelled option of a feature: `write 'runTimeout'`
  define.jobs("careless", () => {}, { runTimout: 5 });
  // @ts-expect-error: a class for `objects()`: `DefinedObject`
  define.objects("careless", class Old extends KeyedObject {});
  // @ts-expect-error: a forgotten env: `Expected 3 arguments`
  mount(node, shop);
  // @ts-expect-error: an env that lacks what a class needs: `bonus`
  mount(node, { stock }, { env: { sent: [] } });
  // @ts-expect-error: a feature that is not mounted: `'stock' does not exist`
  mount(node, { orders }).stock;
  class Invalid extends Error {
    readonly issues: string[] = [];
  }
  // @ts-expect-error: an error with a field that would be lost: `issues would be lost`
  define.errors({ Invalid });
  const prices = define.topic<number>("prices", { compact: true });
  // @ts-expect-error: a forgotten deletion in a compacted topic: `possibly 'undefined'`
  define.consumer("careless", () => prices, (price) => price + 1);
  return [noAny, Careless];
}
