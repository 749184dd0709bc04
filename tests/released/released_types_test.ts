/** What an application can call, implement, wrap, extend or switch over in the previous release still compiles. */
import { assert, assertArrayIncludes, assertEquals } from "@std/assert";
import { ROOT } from "../../tools/members.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";
import { readTree } from "./forwarding.ts";
import { breaksOfTypes, type Sources } from "./types/breaks.ts";
import { HARMLESS } from "./types/exceptions.ts";

const previous = await sharedCheckoutOf(PREVIOUS);

Deno.test({
  name: `programs for the types of ${PREVIOUS} compile with this version`,
  ignore: previous === null,
  async fn() {
    assert(previous !== null);
    const breaks = breaksOfTypes(
      await readTree(previous),
      await readTree(ROOT),
    );
    const problems = [
      ...breaks.filter((line) =>
        !HARMLESS.some(({ lines }) => lines.test(line))
      ),
      ...HARMLESS.filter(({ lines }) =>
        !breaks.some((line) => lines.test(line))
      )
        .map(({ lines }) => `Remove this needless exception: ${lines}`),
    ];
    assert(
      problems.length === 0,
      [
        "Released types have changed. Make new members optional, or add them to a new type that extends the released one. See also tests/released/types/exceptions.ts.",
        ...problems,
      ].join("\n"),
    );
  },
});

Deno.test({
  name: "the comparison finds the types that 0.6.0 broke",
  ignore: previous === null,
  async fn() {
    const [older, newer] = [
      await sharedCheckoutOf("0.5.0"),
      await sharedCheckoutOf("0.6.0"),
    ];
    assert(older !== null && newer !== null);
    assertArrayIncludes(
      breaksOfTypes(await readTree(older), await readTree(newer)),
      [
        "JobHandler(context): was JobContext, and is now JobContext & More",
        "KeyedObject.store.transaction: is new and required",
        "Step.call: is new and required",
        "Step.do: has a new overload",
        "Step.do(work)(context).once: is new and required",
        'StepRecord.kind: can now be "call"',
        'TopicFailure: can now be "failed"',
      ],
    );
  },
});

/** Modules in which `«before|after»` marks a change, each with what the comparison must report. */
// deno-fmt-ignore
const PLANTED: readonly (readonly [source: string, ...breaks: string[]])[] = [
  ["«export|» type X = 1; export {}", "X: is no longer exported by X"],
  ["class X {}; export «|type» { X }", "X: is no longer exported by X"],
  ["export interface X { «|a: 1» }", "X.a: is new and required"],
  ["export interface X { «a?: 1|» }", "X.a: is gone"],
  ["export interface X { «|readonly» a: 1 }", "X.a: is now readonly"],
  ["export interface X { a«?|»: 1 }", "X.a: is now required"],
  ["export interface X { a«|?»: 1 }", "X.a: is now optional"],
  ["export interface X { a(b: 1 «| | 2»): void }", "X.a(b): can now be 2"],
  ["export interface X { «|a(b: 1): 1;» a(): 1 }", "X.a: has a new overload"],
  ["export interface X { [key: string]: 1 «| | 2» }", "X[]: can now be 2"],
  ["export interface X<«A, B|B, A»> { a: A }", "X.a: was A, and is now A"],
  ["export interface X<A«|, B»> {}", "X<B>: is new and required"],
  ["export interface X<A «|extends 1»> {}", "X<A>: was unknown, and is now 1"],
  ["export type X = { a: 1 } | { a: 2 } «| | { a: 3 }»", "X: can now be { a: 3; }"],
  ["export type X = { a: 1 } | { a: 2; «|b: 1» }", "X.b: is new and required"],
  ["export type X = Required<{ a: 1; «|b?: 1» }>", "X.b: is new and required"],
  ["export type X = [1«|, 2»]", "X: was [1], and is now [1, 2]"],
  ["export type X<T> = T extends 1 ? { «|a: 1» } : 0", "X.a: is new and required"],
  ["export type X<T> = T extends «1|2» ? 1 : 0", "X (operand): was 1, and is now 2"],
  ["export type X<T> = { [K in keyof T]: 1 «| | 2» }", "X: can now be 2"],
  ["interface XHidden { «|a: 1» }; export function X(): Promise<XHidden[]>", "XHidden.a: is new and required"],
  ["interface XBox<T> { a: T }; export const X: XBox<1 «| | 2»>", "X.a: can now be 2"],
  ["export function X(a: «string|'a'»): void", 'X(a): was string, and is now "a"'],
  ["export function X(«|a: 1»): void", "X(a): is new and required"],
  ["export function X(«a?: 1|»): void", "X(a): is gone"],
  ["export function X(a: (b: 1 «| | 2») => void): void", "X(a)(b): can now be 2"],
  ["export function X(a: unknown): «a is 1|boolean»", "X(): can now be false", "X(): can now be true"],
  ["export class X { «|protected a?: 1» }", "X.a: is new in a base class"],
  ["export class X { «|static a = 1» }", "X.a: is new in a base class"],
  ["export class X { «|#a = 1» }", "X: now has private members, which a mock cannot have"],
  ["export class X { «a(): 1|a: () => 1» }", "X.a: is now a property"],
  ["export class X { «protected|» a = 1 }", "X.a: is no longer protected"],
  ["export class X { constructor(a«?|»: 1) {} }", "X.constructor(a): is now required"],
  ["export «|abstract» class X {}", "X: is now abstract"],
  ["export abstract class X { «|abstract» a(): 1 }", "X.a: is now abstract"],
  // These break no program.
  ["export interface X { next: X; a(«|b?: 1»): void; «|c?: 1» }"],
  ["export interface X<«A|B, C = 1»> { a: «A|B» }"],
  ["export class X { #a = 1; «|#b = 1» }"],
  ["export function X(a: 1 «| | 2»): void"],
  ["«|export function X(a: 1): 1;» export function X(): void"],
  ["interface XOld { a: 1 }; interface XNew extends XOld { b: 1 }; export function X(): «XOld|XNew»"],
];

Deno.test("the comparison finds each planted break, and accepts additions", () => {
  // One compiler gets all modules, as its start takes a second.
  const numbered = (text: string, index: number): string =>
    text.replaceAll("X", `X${index}`);
  const treeOf = (side: "$1" | "$2"): Sources => ({
    sources: new Map(PLANTED.map(([source], index) => [
      `${index}.ts`,
      numbered(source, index).replace(/«(.*?)\|(.*?)»/g, side),
    ])),
    entries: new Map(PLANTED.map((_, index) => [`X${index}`, `${index}.ts`])),
  });
  const { sources, entries } = treeOf("$1");
  const released = { sources, entries: new Map(entries).set("old", "0.ts") };
  const expected = PLANTED.flatMap(([, ...breaks], index) =>
    breaks.map((line) => numbered(line, index))
  );
  assertEquals(
    breaksOfTypes(released, treeOf("$2")),
    [...expected, "old: the entry is gone"].sort(),
  );
});
