/**
 * Notices a program that a tool has reloaded, and that creates its node again. Programs also create several
 * nodes on purpose, and an edit moves lines. So this looks for signs of the tool, and compares only files.
 */
import type { Node } from "@devts/node";

/** Frames of the development servers of Vite and Next.js. They may keep the URL of a module, and devts. */
const DEV_SERVER = /\bvite[\\/]dist[\\/]|webpack-internal:|\.next[\\/]dev[\\/]/;
/** Age below which another node in such a server is no reload, in ms: a module can create several. */
const MIN_AGE = 1_000;
/** Maximum number of open nodes that are remembered. */
const MAX_NODES = 256;
/** Reloaded modules have new variables, but share the global object. */
const NODES = Symbol.for("@devts/devts: open nodes");
const IS_WARNED = Symbol.for("@devts/devts: warned of a reload");
/** Identifies this run of the module: `bun --hot` also reloads packages. */
const RUN = Symbol();

/** An open node with a random id. */
interface Created {
  readonly id: string;
  /** File that has created it, and the query or fragment that a tool has added to its URL. */
  readonly file: string;
  readonly version: string;
  readonly run: symbol;
  readonly at: number;
}

/**
 * Logs a warning if an earlier run of the calling module has created a node with a random id, which is still
 * open: the cluster would have one more node after each reload. Logs it once in a process.
 */
export function noticeReload(
  node: Pick<Node, "id" | "onSystem">,
  warn: (line: string) => void,
  frames: readonly string[] = callingFrames(),
): void {
  const [, file, version = ""] =
    /([^\s(?#]+?)([?#]\S*?)?(?::\d+){1,2}\)?$/.exec(frames[0] ?? "") ?? [];
  if (file === undefined || IS_WARNED in globalThis) return;
  const at = performance.now();
  const isDevServer = frames.some((frame) => DEV_SERVER.test(frame)) &&
    !frames.some((frame) => frame.includes("vitest"));
  const nodes = openNodes();
  const before = [...nodes].find((old) =>
    old.file === file &&
    (old.run !== RUN || old.version !== version ||
      isDevServer && at - old.at >= MIN_AGE)
  );
  if (before) {
    Object.defineProperty(globalThis, IS_WARNED, { configurable: true });
    warn(
      `node "${node.id}": the same module has created node "${before.id}", which is still open. ` +
        "If a tool has reloaded the module, keep the node: " +
        "`globalThis.node ??= createNode(…)`, or set an `id`",
    );
  } else if (nodes.size < MAX_NODES) {
    const created: Created = { id: node.id, file, version, run: RUN, at };
    nodes.add(created);
    node.onSystem("close", () => void nodes.delete(created));
  }
}

function openNodes(): Set<Created> {
  const known: unknown = Reflect.get(globalThis, NODES);
  if (known instanceof Set) return known;
  const nodes = new Set<Created>();
  Object.defineProperty(globalThis, NODES, { value: nodes });
  return nodes;
}

/** Returns the frames of the stack from the caller of `createNode` on. */
function callingFrames(): string[] {
  // The program may have replaced `Error.prepareStackTrace`.
  const frames = `${new Error().stack}`.split("\n");
  const at = frames.findLastIndex((frame) => /\bcreateNode\b/.test(frame));
  return at < 0 ? [] : frames.slice(at + 1);
}
