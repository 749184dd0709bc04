/** Finds the name of the machine on which this process runs. */
import { hostname } from "node:os";
import process from "node:process";

/** The variables of platforms whose host names mean nothing: Heroku, Cloud Run, Render and Railway. */
const PLATFORMS = [
  "DYNO",
  "K_REVISION",
  "RENDER_SERVICE_NAME",
  "RAILWAY_SERVICE_NAME",
];

/** Returns the platform's name for this instance, or else the host name; `""` if Deno may read neither. */
export function hostOfProcess(): string {
  return PLATFORMS.map(variable).find(Boolean) ||
    (isGranted({ name: "sys", kind: "hostname" })
      ? hostname()
      : variable("HOSTNAME"));
}

function variable(name: string): string {
  const mayRead = isGranted({ name: "env", variable: name });
  return mayRead ? process.env[name] ?? "" : "";
}

/** Deno would prompt for a missing permission, or throw. */
function isGranted(
  permission:
    | { name: "env"; variable: string }
    | { name: "sys"; kind: "hostname" },
): boolean {
  return typeof Deno === "undefined" ||
    Deno.permissions.querySync(permission).state === "granted";
}
