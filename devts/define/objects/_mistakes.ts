/** Mistakes with declared rows, keys, and the `publish` of handles. Only the compiler reads this file. */
import { createNode, type StandardSchema } from "@devts/devts";
import { define, DefinedObject, mount } from "@devts/devts/define";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects, type Store } from "@devts/devts/objects";
declare const number: StandardSchema<number>;
declare const text: StandardSchema<string>;

class Stock extends DefinedObject.withRows({
  price: { schema: number, migrations: [(euros: number) => euros * 100] },
  "note/*": text,
})<{ bonus: number }> {
  reserve(_qty: number): number {
    return this.store.get("price") ?? this.env.bonus;
  }
  later(): Promise<number> {
    return this.exclusive(() => 1);
  }
  override onAlarm(): void {
    const _store: Store = this.store;
    const _notes: string[] = this.store.list("note/", { last: 1 });
    this.store.get(this.store.append("note/", "a"))?.toUpperCase();
    this.store.set(`note/${this.key}`, "a");
    for (const [name] of this.store.entries("note/")) this.store.delete(name);
    // @ts-expect-error: a misspelled row: `'"prise"' is not assignable`
    this.store.get("prise");
    // @ts-expect-error: a misspelled row in delete: `'"prise"' is not assignable`
    this.store.delete("prise");
    // @ts-expect-error: a misspelled prefix: `'"notes/"' is not assignable`
    this.store.list("notes/");
    // @ts-expect-error: a wrong value: `'string' is not assignable to parameter of type 'number'`
    this.store.set("price", "5");
    // @ts-expect-error: a wrong appended value: `'number' is not assignable to parameter of type 'string'`
    this.store.append("note/", 5);
    // @ts-expect-error: a wrong use of a row: `does not exist on type 'string'`
    this.store.get("note/1")?.toFixed();
    this.publish(stock.at("tea")).reserve(1);
    // @ts-expect-error: a method that returns a promise: `later() is async`
    this.publish(stock.at("tea")).later();
  }
}
const stock = define.objects("stock", Stock);
define.workflow("flow", async (step) => {
  await step.call("a", stock.at("tea")).reserve(1);
  // @ts-expect-error: a step without a key: `add .at(key)`
  await step.call("a", stock);
});
define.jobs("look", async (_: void, { read }) => {
  await read(stock.at("tea")).reserve(1);
  // @ts-expect-error: a read without a key: `add .at(key)`
  await read(stock).price();
  // @ts-expect-error: a read of a promise: `use direct()`
  await read(stock.at("tea")).later();
});
const node = createNode({ cluster: "types" });
const tea = mount(node, { stock }, { env: { bonus: 1 } }).stock.get("tea");
tea.reserve(1);
// @ts-expect-error: a call of direct: `'direct' does not exist`
tea.direct;

class Old extends KeyedObject {
  take(_qty: number): void {
    // @ts-expect-error: a misspelled method of a handle: `'"tkae"' is not assignable to parameter of type '"take"'`
    this.publish(old.get("a"), "tkae", 1);
    // @ts-expect-error: a wrong argument for a handle: `to parameter of type 'number'`
    this.publish(old.get("a"), "take", "1");
    // @ts-expect-error: a missing argument: `another number of arguments`
    this.publish(old.get("a"), "take");
    // @ts-expect-error: a handle without a key: `objects.get(key)`
    this.publish(old, "take", 1);
    // @ts-expect-error: a misspelled option for a handle: `Did you mean to write 'delay'?`
    this.publish(mails, "a", { dealy: 1 });
  }
}
const old = node.use("old", objects(Old));
const mails = node.use("mails", jobs<string>());
// @ts-expect-error: wrong data from a handler: `to parameter of type 'string'`
mails.work((_, { publish }) => publish(mails, 5));

const priced = define.objects("priced", Stock, {
  labels: (store) => ({ price: store.get("price"), note: store.get("note/1") }),
  indexes: [["price", "note"]],
  labelVersions: { note: 1 },
});
const shop = mount(node, { priced, stock }, { env: { bonus: 1 } });
(await shop.priced.find({ price: 1 })).items[0]?.labels.note?.toUpperCase();
// @ts-expect-error: a misspelled label: `'prise' does not exist`
shop.priced.find({ prise: 1 });
// @ts-expect-error: a label of a wrong type: `'string' is not assignable to type 'number'`
shop.priced.count({ price: "1" });
// @ts-expect-error: a search without labels: `'find' does not exist`
shop.stock.find({ price: 1 });
// @ts-expect-error: a misspelled row in labels: `'"prise"' is not assignable`
define.objects("a", Stock, { labels: (rows) => ({ p: rows.get("prise") }) });
// @ts-expect-error: a misspelled label in an index: `'"c"' is not assignable`
objects(Old, { labels: () => ({ a: 1, b: 2 }), indexes: [["a", "c"]] });
// @ts-expect-error: a misspelled label with a version: `'c' does not exist`
objects(Old, { labels: () => ({ a: 1 }), labelVersions: { c: 1 } });
// @ts-expect-error: a date as a label: `'Date' is not assignable`
objects(Old, { labels: () => ({ a: new Date() }) });
