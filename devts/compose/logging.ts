/** Chooses the logger of a node, and formats its lines. */
import type { LogEntry, Logger } from "@devts/node";
import { printable } from "@devts/node/internal";

/** The lowest level that a node logs; `"none"` logs nothing. */
export type LogLevel = "debug" | "info" | "warn" | "error" | "none";

/** Format of log lines on the console. */
export type LogFormat = "text" | "json";

/** The options of a node that concern its log. */
export interface LogOptions {
  readonly cluster: string;
  readonly logger?: Logger;
  readonly logLevel?: LogLevel;
  readonly logFormat?: LogFormat;
}

const LEVELS = ["debug", "info", "warn", "error"] as const;

/**
 * Returns the logger for the options of a node.
 *
 * @param usual Returns the logger of a node without options for it.
 * @throws {TypeError} If an option is unknown, or has no effect.
 */
export function loggerFor(
  { cluster, logger, logLevel, logFormat }: LogOptions,
  id: string,
  usual: () => Logger,
): Logger {
  const known = [...LEVELS, "none", undefined];
  if (!known.includes(logLevel)) {
    throw new TypeError(
      `Cannot create a node with the logLevel "${logLevel}": use "debug", "info", "warn", "error" or "none"`,
    );
  }
  if (!["text", "json", undefined].includes(logFormat)) {
    throw new TypeError(
      `Cannot create a node with the logFormat "${logFormat}": use "text" or "json"`,
    );
  }
  if (logger !== undefined) {
    if (logFormat === undefined) {
      return logLevel ? above(logLevel, logger) : logger;
    }
    throw new TypeError(
      "Cannot create a node with `logger` and `logFormat`: the logger chooses the format",
    );
  }
  if (logLevel === undefined && logFormat === undefined) return usual();
  if (logFormat !== "json") return textLogger(logLevel);
  const write = ({ level, message, fields }: LogEntry): void => {
    const line = { time: new Date(), level, cluster, node: id, message };
    // JSON leaves some control characters as they are.
    print(printable(JSON.stringify({ ...line, ...fields })));
  };
  return above(logLevel ?? "info", {
    ...loggerOf((level, message) => write({ level, message, fields: {} })),
    logEntry: write,
  });
}

/** Returns a logger that writes lines for people to the console. */
export function textLogger(logLevel: LogLevel = "info"): Logger {
  return above(
    logLevel,
    loggerOf((level, message) => print(textLine(new Date(), level, message))),
  );
}

/**
 * Formats a line for people: time, level and message. Of random ids, it has the first 8 of 32
 * digits.
 */
export function textLine(time: Date, level: string, message: string): string {
  const short = message.replaceAll(/\b([0-9a-f]{8})[0-9a-f]{24}\b/g, "$1");
  return `${time.toISOString()} ${level.toUpperCase()} ${short}`;
}

/** Returns a logger that drops lines below a level. */
function above(lowest: LogLevel, logger: Logger): Logger {
  const from = lowest === "none" ? LEVELS.length : LEVELS.indexOf(lowest);
  const isLogged = (level: LogEntry["level"]) => LEVELS.indexOf(level) >= from;
  return {
    // Promises are returned, so that the node can catch their rejections.
    ...loggerOf((level, message) =>
      isLogged(level) ? logger[level](message) : undefined
    ),
    ...logger.logEntry !== undefined && {
      logEntry: (entry: LogEntry): unknown =>
        isLogged(entry.level) ? logger.logEntry?.(entry) : undefined,
    },
  };
}

/** Writes to the standard error, so that the output of the application has no lines of its nodes. */
function print(line: string): void {
  // deno-lint-ignore no-console -- the purpose of this function
  console.error(line);
}

function loggerOf(
  log: (level: LogEntry["level"], message: string) => unknown,
): Logger {
  return {
    debug: (message) => log("debug", message),
    info: (message) => log("info", message),
    warn: (message) => log("warn", message),
    error: (message) => log("error", message),
  };
}
