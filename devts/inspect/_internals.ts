/** Parts of the dashboard that the tests of whole clusters call without HTTP. */
export { inspectorOf } from "./cluster.ts";
export { metricsOf } from "./metrics.ts";
export { readView, viewOf } from "./view.ts";
