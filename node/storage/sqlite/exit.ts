/** Notices that the process exits with code 0, so that its SQLite files can record that: see `clean_exits.ts`. */
import process from "node:process";

const listeners = new Set<() => void>();

/** Calls a listener if the process exits with code 0. Returns a function that removes it. */
export function onCleanExit(listener: () => void): () => void {
  // `Deno.exit` fires only "unload".
  const isDeno = typeof Deno !== "undefined" && "deno" in process.versions;
  if (listeners.size === 0) {
    if (isDeno) addEventListener("unload", unload);
    else process.on("exit", exit);
  }
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (listeners.size > 0) return;
    if (isDeno) removeEventListener("unload", unload);
    else process.off("exit", exit);
  };
}

function unload(): void {
  exit(Deno.exitCode);
}

function exit(code: number): void {
  if (code === 0) listeners.forEach((listener) => listener());
}
