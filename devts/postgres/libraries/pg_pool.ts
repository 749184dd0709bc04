/**
 * Keeps an application's pool of pg usable when connections break. In pg, a broken connection without a listener ends
 * the process. And Drizzle never releases one whose `begin` has failed, so its own transactions can use up the pool.
 */
import { type Properties, propertiesOf } from "@devts/node/internal";
import { invoke } from "./library.ts";

/** The pools and connections that have listeners. */
const watched = new WeakSet<object>();
const idledOut = new WeakSet<object>();

/** Returns true if PostgreSQL has ended a connection for its idle transaction. pg tells only the listeners why. */
export function hasIdledOut(client: object): boolean {
  return idledOut.has(client);
}

/** From now on, a broken connection leaves the pool, and only its statements reject. */
export function dropBrokenConnections(pool: Properties): void {
  if (watched.has(pool)) return;
  watched.add(pool);
  invoke(pool, "on", "error", () => {});
  invoke(pool, "on", "acquire", (client: Properties) => {
    if (watched.has(client)) return;
    watched.add(client);
    invoke(client, "on", "error", (error: unknown) => {
      if (propertiesOf(error).code === "25P03") idledOut.add(client);
      if (!Array.isArray(pool._clients) || !pool._clients.includes(client)) {
        return;
      }
      // After a `release` here, that of its holder would throw.
      invoke(pool, "_remove", client);
      invoke(pool, "_pulseQueue");
    });
  });
}
