/**
 * Compares the types of a release with ours, member by member.
 *
 * The compiler's own test of assignability does not suffice. It accepts a method with a narrower parameter, and it
 * refuses two copies of a class with private fields, or of a conditional type.
 *
 * Applications only receive an exported function or constant. So a function may accept more, and may return an
 * interface that extends the released one. But they both receive and provide each named type, as they can implement
 * or mock it. So it may only gain optional members and parameters. A class that they can extend gains no member.
 */
import ts from "typescript";
import {
  aliasOf,
  formulaOf,
  hasMembers,
  instanceOf,
  isNominal,
  isOptional,
  isPrivate,
  kindOf,
  membersOf,
  NAMED,
  needOf,
  type Reference,
  restrictionsOf,
  typeParametersOf,
} from "./shapes.ts";

/** The direction of a value: the application receives it from devts, or provides it. */
type Flow = "received" | "provided";
/** The same thing in the release, and in this checkout. */
type Pair<T> = readonly [before: T, after: T];

const FLOWS: readonly Flow[] = ["received", "provided"];
/** The depth at which a generic type that expands without end is reported. */
const MAX_DEPTH = 40;

/** Each method returns the breaks that it finds, as lines such as `Step.call: is new and required`. */
export class Comparison {
  readonly #checker: ts.TypeChecker;
  readonly #isOwnFile: (file: ts.SourceFile) => boolean;
  /** The named types that exports lead to. Each is compared once, and not wherever it is used. */
  readonly #named: Pair<ts.Symbol>[] = [];
  /** The exported values of the release. */
  readonly #values = new Set<ts.Symbol>();
  /** The comparisons in progress, at which a recursive type ends. */
  readonly #open: { types: Pair<ts.Type>; flow: Flow }[] = [];

  constructor(
    checker: ts.TypeChecker,
    isOwnFile: (file: ts.SourceFile) => boolean,
  ) {
    this.#checker = checker;
    this.#isOwnFile = isOwnFile;
  }

  /** Compares the exports of two modules, and notes their named types. */
  *ofEntries(entry: string, ...modules: Pair<ts.Symbol>): Iterable<string> {
    const checker = this.#checker;
    const [oldValues, newValues] = map(this.#typesOf(modules), membersOf);
    for (const before of checker.getExportsOfModule(modules[0])) {
      const { name } = before;
      const after = checker.tryGetMemberInModuleExports(name, modules[1]);
      if (!after || oldValues.has(name) && !newValues.has(name)) {
        yield `${name}: is no longer exported by ${entry}`;
        continue;
      }
      const symbols = map(
        [before, after],
        (one) =>
          one.flags & ts.SymbolFlags.Alias
            ? checker.getAliasedSymbol(one)
            : one,
      );
      if (symbols[0].flags & NAMED) this.#note(symbols);
      if (!oldValues.has(name)) continue;
      this.#values.add(symbols[0]);
      yield* this.#types(name, this.#typesOf(symbols), "received");
    }
  }

  /** Compares the named types of all entries so far, and those that they lead to. */
  *ofNamedTypes(): Iterable<string> {
    // The loop also visits the types that it adds.
    for (const symbols of this.#named) {
      const [{ name, flags }] = symbols;
      const types = map(symbols, this.#checker.getDeclaredTypeOfSymbol);
      const declarations = map(
        symbols,
        (one) => one.declarations?.find((at) => typeParametersOf(at).length),
      );
      yield* this.#typeParameters(name, declarations);
      const isClass = (flags & ts.SymbolFlags.Class) !== 0;
      const isBase = isClass && this.#values.has(symbols[0]);
      yield* this.#structures(name, types, "received");
      // An application can neither extend nor mock such a class.
      if (isClass && !isBase && isNominal(types[0])) continue;
      yield* this.#structures(name, types, "provided");
      if (!isBase) continue;
      yield* newRestrictions(name, map(symbols, (one) => one.declarations));
      yield* ofBaseClass(name, types);
      yield* ofBaseClass(name, this.#typesOf(symbols));
    }
  }

  #note(symbols: Pair<ts.Symbol>): void {
    if (this.#named.some((other) => isSame(other, symbols))) return;
    this.#named.push(symbols);
  }

  #types(at: string, types: Pair<ts.Type>, flow: Flow): string[] {
    const isOpen = this.#open.some((one) =>
      one.flow === flow && isSame(one.types, types)
    );
    if (isOpen || types[0] === types[1]) return [];
    if (this.#open.length > MAX_DEPTH) return [`${at}: is too deep to compare`];
    this.#open.push({ types, flow });
    const instances = map(types, (type) => instanceOf(this.#checker, type));
    const isNamed = this.#isSameName(map(types, aliasOf)) ||
      this.#isSameName(instances);
    const breaks = isNamed ? [] : this.#structures(at, types, flow);
    this.#open.pop();
    return breaks;
  }

  #bothWays(at: string, types: Pair<ts.Type>): string[] {
    return FLOWS.flatMap((flow) => this.#types(at, types, flow));
  }

  /** Returns true if both refer to the same named type of devts, with the same arguments. Notes that type. */
  #isSameName([before, after]: Pair<Reference | undefined>): boolean {
    if (!before || before.symbol.name !== after?.symbol.name) return false;
    const [declaration] = before.symbol.declarations ?? [];
    if (!declaration || !this.#isOwnFile(declaration.getSourceFile())) {
      return false;
    }
    this.#note([before.symbol, after.symbol]);
    return zip([before.args, after.args])
      .every((args) => this.#bothWays("", args).length === 0);
  }

  #structures(at: string, types: Pair<ts.Type>, flow: Flow): string[] {
    const checker = this.#checker;
    const [source, target] = flow === "provided" ? types : swap(types);
    if (source === target) return [];
    if (types.some(({ flags }) => flags & ts.TypeFlags.Any)) {
      return this.#changed(at, types);
    }
    if (target.flags & ts.TypeFlags.Unknown) return [];
    if (types.some((type) => type.isUnion())) {
      return this.#unions(at, types, flow);
    }
    const [before, after] = map(types, (type) => instanceOf(checker, type));
    // Both sides share the types of the language, such as Promise and Array.
    if (before && before.symbol === after?.symbol) {
      return zip([before.args, after.args])
        .flatMap((args) => this.#types(at, args, flow));
    }
    const isObject = types.every((type) => hasMembers(checker, type));
    if (types.some((type) => type.isIntersection())) {
      const parts = map(
        types,
        (one) => one.isIntersection() ? one.types : [one],
      );
      const side = flow === "received" ? 0 : 1;
      if (this.#unmatched(parts, flow)[side].length === 0) return [];
      if (!isObject && parts[0].length === parts[1].length) {
        return zip(parts).flatMap((pair) => this.#types(at, pair, flow));
      }
    }
    if (isObject) return [...this.#objects(at, types, flow)];
    return this.#formulas(at, types, flow) ??
      (checker.isTypeAssignableTo(source, target)
        ? []
        : this.#changed(at, types));
  }

  /** Returns `undefined` unless both are formulas of one kind. */
  #formulas(
    at: string,
    types: Pair<ts.Type>,
    flow: Flow,
  ): string[] | undefined {
    const [before, after] = map(types, (one) => formulaOf(this.#checker, one));
    if (!before || before.kind !== after?.kind) return undefined;
    if (before.operands.length !== after.operands.length) return undefined;
    return [
      ...zip([before.operands, after.operands]).flatMap((pair) =>
        this.#bothWays(`${at} (operand)`, pair)
      ),
      ...zip([before.results, after.results]).flatMap((pair) =>
        this.#types(at, pair, flow)
      ),
    ];
  }

  #unions(at: string, types: Pair<ts.Type>, flow: Flow): string[] {
    const cases = map(types, (type) => type.isUnion() ? type.types : [type]);
    const [lost, gained] = this.#unmatched(cases, flow);
    if ((flow === "received" ? gained : lost).length === 0) return [];
    // One case has changed, so the report can name its member.
    if (lost.length === 1 && gained.length === 1) {
      return zip([lost, gained]).flatMap((pair) => this.#types(at, pair, flow));
    }
    return flow === "received"
      ? gained.map((type) => `${at}: can now be ${this.#text(type)}`)
      : lost.map((type) => `${at}: can no longer be ${this.#text(type)}`);
  }

  /** Returns the types of each side that fit none of the other side. */
  #unmatched(
    [before, after]: Pair<readonly ts.Type[]>,
    flow: Flow,
  ): Pair<ts.Type[]> {
    const fits = (...types: Pair<ts.Type>): boolean =>
      this.#types("", types, flow).length === 0;
    // Most keep their place, and comparing unrelated types is slow.
    const kept = zip([before, after]).filter((pair) => fits(...pair)).flat();
    return [
      before.filter((a) => !kept.includes(a) && !after.some((b) => fits(a, b))),
      after.filter((b) => !kept.includes(b) && !before.some((a) => fits(a, b))),
    ];
  }

  *#objects(at: string, types: Pair<ts.Type>, flow: Flow): Iterable<string> {
    const [oldMembers, newMembers] = map(types, membersOf);
    const gone = [...oldMembers].filter(([name, member]) =>
      !newMembers.has(name) && !isPrivate(member)
    );
    yield* gone.map(([name]) => `${at}.${name}: is gone`);
    for (const [name, after] of newMembers) {
      const before = oldMembers.get(name);
      if (before) yield* this.#members(`${at}.${name}`, [before, after], flow);
      else if (flow === "provided" && !isOptional(after)) {
        yield `${at}.${name}: is new and required`;
      }
    }
    if (flow === "provided" && !isNominal(types[0]) && isNominal(types[1])) {
      yield `${at}: now has private members, which a mock cannot have`;
    }
    const indexes = map(types, this.#checker.getIndexInfosOfType);
    const keys = map(
      indexes,
      (all) => all.map((one) => this.#text(one.keyType)),
    );
    if (keys[0].join() !== keys[1].join()) yield* this.#changed(at, types);
    for (const pair of zip(indexes)) {
      yield* this.#types(`${at}[]`, map(pair, ({ type }) => type), flow);
    }
    const calls = map(types, (type) => type.getCallSignatures());
    yield* this.#overloads(at, calls, flow);
    const constructors = map(types, (type) => type.getConstructSignatures());
    yield* this.#overloads(`${at}.constructor`, constructors, flow);
  }

  *#members(
    at: string,
    members: Pair<ts.Symbol>,
    flow: Flow,
  ): Iterable<string> {
    if (isPrivate(members[0])) return;
    const [wasOptional, isNowOptional] = map(members, isOptional);
    if (wasOptional && !isNowOptional && flow === "provided") {
      yield `${at}: is now required`;
    } else if (!wasOptional && isNowOptional && flow === "received") {
      yield `${at}: is now optional`;
    } else yield* this.#types(at, this.#typesOf(members), flow);
    if (flow === "provided") return;
    yield* newRestrictions(at, map(members, (one) => one.declarations));
  }

  #overloads(
    at: string,
    [before, after]: Pair<readonly ts.Signature[]>,
    flow: Flow,
  ): string[] {
    const compare = (pair: Pair<ts.Signature>): string[] => [
      ...this.#signatures(at, pair, flow),
    ];
    if (before.length === after.length) {
      return zip([before, after]).flatMap(compare);
    }
    if (before.length > after.length) return [`${at}: has lost an overload`];
    // `Parameters` and `ReturnType` read the last overload, so new ones must come first.
    const kept = zip([before, after.slice(-before.length)]).flatMap(compare);
    return flow === "provided" ? [`${at}: has a new overload`, ...kept] : kept;
  }

  *#signatures(
    at: string,
    signatures: Pair<ts.Signature>,
    flow: Flow,
  ): Iterable<string> {
    const checker = this.#checker;
    const nodes = map(signatures, ({ declaration }) => declaration);
    yield* this.#typeParameters(at, nodes);
    yield* newRestrictions(at, map(nodes, (node) => node && [node]));
    const [before, after] = map(signatures, ({ parameters }) => parameters);
    for (const { name } of before.slice(after.length)) {
      yield `${at}(${name}): is gone`;
    }
    for (const added of flow === "received" ? after.slice(before.length) : []) {
      if (needOf(checker, added) !== "required") continue;
      yield `${at}(${added.name}): is new and required`;
    }
    const reverse = flow === "received" ? "provided" : "received";
    for (const pair of zip([before, after])) {
      const place = `${at}(${pair[0].name})`;
      const [was, is] = map(pair, (one) => needOf(checker, one));
      if (was !== is && is !== "optional") yield `${place}: is now ${is}`;
      else yield* this.#types(place, this.#typesOf(pair), reverse);
    }
    const receivers = map(
      signatures,
      ({ thisParameter: one }) =>
        one ? checker.getTypeOfSymbol(one) : checker.getUnknownType(),
    );
    yield* this.#types(`${at}(this)`, receivers, reverse);
    const results = map(
      signatures,
      (one) =>
        checker.getTypePredicateOfSignature(one)?.type ?? one.getReturnType(),
    );
    yield* this.#types(`${at}()`, results, flow);
  }

  *#typeParameters(
    at: string,
    declarations: Pair<ts.Node | undefined>,
  ): Iterable<string> {
    const checker = this.#checker;
    const typeAt = (node: ts.TypeNode | undefined): ts.Type =>
      node ? checker.getTypeFromTypeNode(node) : checker.getUnknownType();
    const [before, after] = map(declarations, typeParametersOf);
    for (const { name } of before.slice(after.length)) {
      yield `${at}<${name.text}>: is gone`;
    }
    for (const added of after.slice(before.length)) {
      if (!added.default) {
        yield `${at}<${added.name.text}>: is new and required`;
      }
    }
    for (const pair of zip([before, after])) {
      const place = `${at}<${pair[0].name.text}>`;
      const constraints = map(pair, (one) => typeAt(one.constraint));
      yield* this.#types(place, constraints, "provided");
      if (!pair[0].default) continue;
      if (!pair[1].default) yield `${place}: is now required`;
      else {yield* this.#bothWays(
          place,
          map(pair, (one) => typeAt(one.default)),
        );}
    }
  }

  #changed(at: string, types: Pair<ts.Type>): string[] {
    const [before, after] = map(types, (type) => this.#text(type));
    return [`${at}: was ${before}, and is now ${after}`];
  }

  #text(type: ts.Type): string {
    const flags = ts.TypeFormatFlags.InTypeAlias |
      ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope;
    return this.#checker.typeToString(type, undefined, flags);
  }

  #typesOf(symbols: Pair<ts.Symbol>): Pair<ts.Type> {
    return map(symbols, this.#checker.getTypeOfSymbol);
  }
}

/** Finds the members that can collide with those of a subclass, whatever their types are. */
function* ofBaseClass(at: string, types: Pair<ts.Type>): Iterable<string> {
  const [oldMembers, newMembers] = map(types, membersOf);
  for (const [name, after] of newMembers) {
    const before = oldMembers.get(name);
    if (!before) yield `${at}.${name}: is new in a base class`;
    else if (kindOf(before) !== kindOf(after)) {
      yield `${at}.${name}: is now ${kindOf(after)}`;
    } else {
      const [was, is] = map(
        [before, after],
        ({ declarations }) =>
          restrictionsOf(declarations).includes("protected"),
      );
      if (was && !is) yield `${at}.${name}: is no longer protected`;
    }
  }
}

function newRestrictions(
  at: string,
  declarations: Pair<readonly ts.Declaration[] | undefined>,
): string[] {
  const [before, after] = map(declarations, restrictionsOf);
  return after.filter((word) => !before.includes(word))
    .map((word) => `${at}: is now ${word}`);
}

function map<T, U>([before, after]: Pair<T>, convert: (one: T) => U): Pair<U> {
  return [convert(before), convert(after)];
}

function swap<T>([before, after]: Pair<T>): Pair<T> {
  return [after, before];
}

function isSame<T>(one: Pair<T>, other: Pair<T>): boolean {
  return one[0] === other[0] && one[1] === other[1];
}

/** Pairs the items with the same index, as far as both arrays have one. */
function zip<T>([before, after]: Pair<readonly T[]>): Pair<T>[] {
  return before.flatMap((one, index) => {
    const other = after[index];
    return other === undefined ? [] : [[one, other] as const];
  });
}
