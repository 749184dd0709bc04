/** Reads facts about types and their members from the compiler. */
import ts from "typescript";

/** A use of an interface, a class or an alias, such as `Jobs<string>`. */
export interface Reference {
  readonly symbol: ts.Symbol;
  readonly args: readonly ts.Type[];
}

/** A type that depends on a type parameter, so that the compiler cannot list its members yet. */
export interface Formula {
  /** The operator, or the position of a type parameter. */
  readonly kind: string;
  /** The types that decide the result. */
  readonly operands: readonly ts.Type[];
  /** The possible results. */
  readonly results: readonly ts.Type[];
}

/** The flags of the symbols that name a type. */
export const NAMED: ts.SymbolFlags = ts.SymbolFlags.Interface |
  ts.SymbolFlags.Class | ts.SymbolFlags.TypeAlias;

// The compiler marks the kind of a type with flags, and exports few guards. So this file casts after it has read them.
function hasObjectFlag(type: ts.Type, flag: ts.ObjectFlags): boolean {
  return (type.flags & ts.TypeFlags.Object) !== 0 &&
    ((type as ts.ObjectType).objectFlags & flag) !== 0;
}

/** Returns the alias by which a type was written, if any. */
export function aliasOf(type: ts.Type): Reference | undefined {
  return type.aliasSymbol &&
    { symbol: type.aliasSymbol, args: type.aliasTypeArguments ?? [] };
}

/** Returns the interface or class of which a type is an instance, if any. */
export function instanceOf(
  checker: ts.TypeChecker,
  type: ts.Type,
): Reference | undefined {
  const symbol = type.getSymbol();
  if (symbol === undefined) return undefined;
  if (!hasObjectFlag(type, ts.ObjectFlags.Reference)) {
    return type.isClassOrInterface() ? { symbol, args: [] } : undefined;
  }
  const reference = type as ts.TypeReference;
  const count = reference.target.typeParameters?.length ?? 0;
  return { symbol, args: checker.getTypeArguments(reference).slice(0, count) };
}

/** Takes a formula or a tuple apart. Returns `undefined` for other types. */
export function formulaOf(
  checker: ts.TypeChecker,
  type: ts.Type,
): Formula | undefined {
  const typesAt = (...nodes: (ts.TypeNode | undefined)[]): ts.Type[] =>
    nodes.flatMap((node) => node ? checker.getTypeFromTypeNode(node) : []);
  // With `type A<T> = B<T, "x">`, the nodes are those of B, so only the declaration of A has the "x".
  const passed = (type.aliasSymbol?.declarations ?? [])
    .filter(ts.isTypeAliasDeclaration).map(({ type }) => type)
    .filter(ts.isTypeReferenceNode)
    .flatMap(({ typeArguments = [] }) => typesAt(...typeArguments));
  const formula = (
    kind: string,
    operands: readonly ts.Type[],
    results: readonly ts.Type[] = [],
  ): Formula => ({ kind, operands: [...operands, ...passed], results });
  const [node] = type.getSymbol()?.declarations ?? [];
  if (type.flags & ts.TypeFlags.TypeParameter) {
    return formula(positionOf(node), []);
  }
  if (type.flags & ts.TypeFlags.Conditional) {
    const { checkType, extendsType, root } = type as ts.ConditionalType;
    const results = typesAt(root.node.trueType, root.node.falseType);
    return formula("extends", [checkType, extendsType], results);
  }
  if (type.flags & ts.TypeFlags.IndexedAccess) {
    const { objectType, indexType } = type as ts.IndexedAccessType;
    return formula("index", [indexType], [objectType]);
  }
  if (type.flags & (ts.TypeFlags.Index | ts.TypeFlags.StringMapping)) {
    const operator = type.getSymbol()?.name ?? "keyof";
    return formula(operator, [(type as ts.IndexType).type]);
  }
  if (type.flags & ts.TypeFlags.TemplateLiteral) {
    const { texts, types } = type as ts.TemplateLiteralType;
    return formula(JSON.stringify(texts), [], types);
  }
  if (type.flags & ts.TypeFlags.Substitution) {
    return formula("NoInfer", [], [(type as ts.SubstitutionType).baseType]);
  }
  if (type.flags & ts.TypeFlags.UniqueESSymbol) {
    return formula(`symbol ${type.symbol.name}`, []);
  }
  if (checker.isTupleType(type)) {
    const tuple = type as ts.TupleTypeReference;
    const kind = `tuple ${tuple.target.readonly} ${tuple.target.elementFlags}`;
    return formula(kind, [], checker.getTypeArguments(tuple));
  }
  if (node && ts.isMappedTypeNode(node) && hasOpenKeys(checker, type)) {
    return formula(
      `mapped ${node.readonlyToken?.kind} ${node.questionToken?.kind}`,
      [
        ...typesAt(node.typeParameter.constraint, node.nameType),
        ...type.aliasTypeArguments ?? [],
      ],
      typesAt(node.type),
    );
  }
  return undefined;
}

/** Returns true if the keys of a mapped type depend on a type parameter. Only then is it printed as mapped. */
function hasOpenKeys(checker: ts.TypeChecker, type: ts.Type): boolean {
  const flags = ts.NodeBuilderFlags.InTypeAlias |
    ts.NodeBuilderFlags.IgnoreErrors;
  const node = checker.typeToTypeNode(type, undefined, flags);
  return node !== undefined && !ts.isTypeLiteralNode(node);
}

/** Identifies a type parameter by its place, as its name may change. */
function positionOf(node: ts.Node | undefined): string {
  if (!node || !ts.isTypeParameterDeclaration(node)) return "this";
  if (ts.isInferTypeNode(node.parent)) return node.parent.getText();
  const index = typeParametersOf(node.parent).indexOf(node);
  return `${ts.isFunctionLike(node.parent) ? "function" : "type"} ${index}`;
}

/** Returns the type parameters that a declaration lists. */
export function typeParametersOf(
  declaration: ts.Node | undefined,
): ts.TypeParameterDeclaration[] {
  const found: ts.TypeParameterDeclaration[] = [];
  declaration?.forEachChild((child) => {
    if (ts.isTypeParameterDeclaration(child)) found.push(child);
  });
  return found;
}

/** Returns true for an object type, or an intersection of such, whose members are known. */
export function hasMembers(checker: ts.TypeChecker, type: ts.Type): boolean {
  return type.isIntersection()
    ? type.types.every((part) => hasMembers(checker, part))
    : (type.flags & ts.TypeFlags.Object) !== 0 && !formulaOf(checker, type);
}

/** Returns the members of a type by name, without those whose name starts with `#`. */
export function membersOf(type: ts.Type): Map<string, ts.Symbol> {
  return new Map(
    type.getProperties()
      .filter(({ name }) => !name.startsWith("#") && name !== "prototype")
      // The compiler numbers the keys that are symbols.
      .map((one) => [one.name.replace(/^__@(.*)@\d+$/, "[$1]"), one]),
  );
}

/** Returns true if a type has private members, so that no object literal can stand in for it. */
export function isNominal(type: ts.Type): boolean {
  return type.getProperties().some((member) =>
    member.name.startsWith("#") || isPrivate(member)
  );
}

/** Returns true for a member with the modifier `private`. */
export function isPrivate(member: ts.Symbol): boolean {
  return restrictionsOf(member.declarations).includes("private");
}

/** Returns true for a member with a question mark. */
export function isOptional(member: ts.Symbol): boolean {
  return (member.flags & ts.SymbolFlags.Optional) !== 0;
}

/** Returns the modifiers that limit the use of a member, a constructor or a class. */
export function restrictionsOf(
  declarations: readonly ts.Declaration[] = [],
): string[] {
  const has = (flag: ts.ModifierFlags): boolean =>
    declarations.some((one) => ts.getCombinedModifierFlags(one) & flag);
  const restrictions = {
    abstract: has(ts.ModifierFlags.Abstract),
    private: has(ts.ModifierFlags.Private),
    protected: has(ts.ModifierFlags.Protected),
    readonly: has(ts.ModifierFlags.Readonly) ||
      declarations.some(ts.isGetAccessor) &&
        !declarations.some(ts.isSetAccessor),
  };
  return Object.entries(restrictions).flatMap(([name, is]) => is ? name : []);
}

/** Returns the kind of a member. A subclass must override it with the same kind. */
export function kindOf({ flags }: ts.Symbol): string {
  if (flags & ts.SymbolFlags.Method) return "a method";
  return flags & ts.SymbolFlags.Accessor ? "an accessor" : "a property";
}

/** Returns whether a call must pass a parameter. */
export function needOf(
  checker: ts.TypeChecker,
  { valueDeclaration: node }: ts.Symbol,
): "required" | "optional" | "a rest parameter" {
  if (!node || !ts.isParameter(node)) return "required";
  if (node.dotDotDotToken) return "a rest parameter";
  return checker.isOptionalParameter(node) ? "optional" : "required";
}
