/** @jsxImportSource preact */
/** Starts the dashboard, and asks for the state of the cluster at intervals. */
import { render } from "preact";
import type { ClusterView } from "../cluster.ts";
import { App } from "./app.tsx";
import { Monitor, type Status } from "./model/monitor.ts";
import { routeOf } from "./model/routes.ts";
import { ask, messageOf } from "./parts/session.ts";

/** Time after which a server that hangs counts as not answering, in ms. */
const TIMEOUT = 30_000;

const root = document.body.appendChild(document.createElement("div"));
const monitor = new Monitor();
let status: Status | null = null;
let error = "";

function show(): void {
  render(
    status
      ? <App status={status} error={error} route={routeOf(location.hash)} />
      : <main id="status">{error || "Connecting…"}</main>,
    root,
  );
}

async function refresh(): Promise<void> {
  let pause = 1_000;
  if (!document.hidden) {
    try {
      const signal = AbortSignal.timeout(TIMEOUT);
      const cluster: ClusterView = JSON.parse(await ask("cluster", { signal }));
      // Large clusters are asked less often, once there are rates.
      if (status) pause = Math.max(pause, cluster.nodes.length * 20);
      [status, error] = [monitor.add(cluster, performance.now()), ""];
    } catch (cause) {
      error = `The server does not answer: ${messageOf(cause)}; retrying`;
    }
  }
  setTimeout(refresh, pause);
  show();
}

addEventListener("hashchange", show);
addEventListener("keydown", (event) => {
  const search = document.getElementById("search");
  if (
    event.key !== "/" || !search || event.target instanceof HTMLInputElement
  ) return;
  event.preventDefault();
  search.focus();
});
show();
refresh();
