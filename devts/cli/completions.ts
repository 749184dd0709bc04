/** Scripts that complete the command line in a shell. */
import { FLAGS, OPTIONS, UsageError } from "./arguments.ts";

/**
 * Returns the script that completes the command `devts` in a shell.
 *
 * @param commands The names of the commands, of one word or two.
 * @throws {UsageError} If the shell is unknown.
 */
export function completionsFor(
  shell: string,
  commands: readonly string[],
): string {
  switch (shell) {
    case "bash":
      return bashScript(commands);
    case "zsh":
      // It runs the script of bash.
      return `(( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
autoload -Uz bashcompinit && bashcompinit
${bashScript(commands)}`;
    case "fish":
      return fishScript(commands);
    default:
      throw new UsageError(
        `No completions for the shell "${shell}": use bash, zsh or fish`,
      );
  }
}

/** Returns the first words of the commands, each with its possible second words. */
function wordsOf(
  commands: readonly string[],
): ReadonlyMap<string, readonly string[]> {
  const words = new Map<string, string[]>();
  for (const [first = "", second] of commands.map((name) => name.split(" "))) {
    const known = words.getOrInsert(first, []);
    if (second !== undefined) known.push(second);
  }
  return words;
}

function bashScript(commands: readonly string[]): string {
  const words = wordsOf(commands);
  const options = [...OPTIONS.keys(), ...FLAGS].map((name) => `--${name}`);
  const values = [...OPTIONS].map(([name, values]) =>
    values === "files"
      ? `    --${name}) COMPREPLY=($(compgen -f -- "$word")) ;;`
      : `    --${name}) COMPREPLY=($(compgen -W "${
        values.join(" ")
      }" -- "$word")) ;;`
  );
  const seconds = [...words].filter(([, inner]) => inner.length > 0)
    .map(([first, inner]) =>
      `    ${first}) COMPREPLY=($(compgen -W "${
        inner.join(" ")
      }" -- "$word")) ;;`
    );
  return `_devts() {
  local word="\${COMP_WORDS[COMP_CWORD]}" last="\${COMP_WORDS[COMP_CWORD-1]}"
  COMPREPLY=()
  if [[ "$word" == -* ]]; then
    COMPREPLY=($(compgen -W "${options.join(" ")}" -- "$word"))
    return
  fi
  if [[ "$COMP_CWORD" == 1 ]]; then
    COMPREPLY=($(compgen -W "${[...words.keys()].join(" ")}" -- "$word"))
    return
  fi
  case "$last" in
${[...values, ...seconds].join("\n")}
    *) COMPREPLY=($(compgen -f -- "$word")) ;;
  esac
}
complete -F _devts devts`;
}

function fishScript(commands: readonly string[]): string {
  const words = wordsOf(commands);
  const isFirst = "__fish_use_subcommand";
  return [
    `complete -c devts -f -n ${isFirst} -a "${[...words.keys()].join(" ")}"`,
    ...[...words].flatMap(([first, inner]) =>
      inner.length === 0 ? [] : [
        `complete -c devts -f -n "__fish_seen_subcommand_from ${first}" -a "${
          inner.join(" ")
        }"`,
      ]
    ),
    ...[...OPTIONS].map(([name, values]) =>
      `complete -c devts -l ${name} ` +
      (values === "files" ? "-rF" : `-x -a "${values.join(" ")}"`)
    ),
    ...FLAGS.map((name) => `complete -c devts -l ${name}`),
  ].join("\n");
}
