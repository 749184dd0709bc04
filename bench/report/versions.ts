/** Returns the versions of devts, its codec and the runtime, and describes the machine. */
import { ROOT } from "../../tools/members.ts";
import { Values } from "../harness/values.ts";

/** Versions by the name of the program or machine part. */
export type Versions = Readonly<Record<string, string>>;

/** Returns the versions of the machine and the runtime. */
export async function platform(): Promise<Versions> {
  const processors = await Deno.readTextFile("/proc/cpuinfo");
  const [, model = "unknown"] = /^model name\s*: (.*)$/m.exec(processors) ?? [];
  return {
    Deno: Deno.version.deno,
    V8: Deno.version.v8,
    Linux: Deno.osRelease(),
    processors: `${navigator.hardwareConcurrency} × ${model.trim()}`,
  };
}

/** Returns the version of this project. */
export async function own(): Promise<Versions> {
  return { devts: (await config()).text("version") };
}

async function config(): Promise<Values> {
  const text = await Deno.readTextFile(new URL("deno.json", ROOT));
  return new Values("deno.json", JSON.parse(text));
}
