/** Options of {@linkcode parseArgs} that this project uses. */
export interface ParseOptions<Name extends string> {
  readonly boolean?: readonly Name[];
  readonly string?: readonly Name[];
  readonly collect?: readonly string[];
  readonly negatable?: readonly string[];
  readonly alias?: Readonly<Record<string, string | readonly string[]>>;
  readonly default?: Readonly<Record<string, unknown>>;
  readonly stopEarly?: boolean;
  readonly unknown?: (arg: string, key?: string, value?: unknown) => unknown;
}

/**
 * Parsed arguments: positional ones in `_`, and options by name. The original package infers the type of an option
 * from its name. If the names are not literals, each option gets the types of all kinds at once.
 */
type Args<Name extends string> =
  & { _: (string | number)[] }
  & Record<string, string extends Name ? string[] & boolean[] : unknown>;

/** Parses command line arguments. */
export function parseArgs<Name extends string = never>(
  args: string[],
  options?: ParseOptions<Name>,
): Args<Name>;
