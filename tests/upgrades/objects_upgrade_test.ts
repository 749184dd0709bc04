/** Objects and jobs on replicas whose servers are upgraded from the previous release. */
import { assert, assertEquals } from "@std/assert";
import { HOSTS, ObjectsCluster } from "../harness/_objects_cluster.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const released = await sharedCheckoutOf(PREVIOUS);

Deno.test({
  name:
    `no call or job is lost while servers of ${PREVIOUS} are upgraded, killed, and rolled back`,
  ignore: released === null,
  async fn() {
    assert(released !== null);
    const options = { hasJobs: true, root: released };
    await using cluster = await ObjectsCluster.start(30_000, options);
    const caller = cluster.node("caller");
    await caller.order("load", 4, 20);
    let added = 0;
    /** Stops a server while a job waits, and starts it again with a version. */
    const replace = async (
      id: string,
      signal: Deno.Signal,
      root?: URL,
    ): Promise<void> => {
      await cluster.node(id).order("addJob", `job ${added}`, added++, 300);
      cluster.node(id).signal(signal);
      await cluster.node(id).exited;
      await cluster.goesOn();
      await cluster.restart(id, root);
      await cluster.ready(id);
      await cluster.goesOn();
    };
    await replace("n0", "SIGTERM");
    await replace("n1", "SIGKILL");
    // The released version reads a file that this one has written.
    await replace("n0", "SIGKILL", released);
    for (const id of ["n2", "n0"]) await replace(id, "SIGTERM");
    assertEquals(await cluster.unload(), []);
    for (const id of ["caller", ...HOSTS]) {
      for (let i = 0; i < added; i++) {
        assertEquals(
          await cluster.node(id).order("result", `job ${i}`),
          2 * i,
        );
      }
    }
  },
});
