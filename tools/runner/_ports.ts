/** Chooses ports for servers that cannot take port 0, as they restart or must know each other's addresses. */

/** The range to choose from. Systems give higher ports to outgoing connections, and for port 0. */
const FIRST_PORT = 10_000;
const PORTS = 20_000;

/** Names a folder with an entry for each chosen port, which the test files of one run share. */
export const CHOSEN_PORTS = "TEST_CHOSEN_PORTS";

/** The ports that this file has chosen. */
const chosen = new Set<number>();

/**
 * Returns a free port of the loopback interface. No other test of the run gets it, so it stays free while its
 * server is down.
 *
 * @param offsets Reserves the ports at these distances from the result instead.
 */
export function freePort(offsets: readonly number[] = [0]): number {
  for (;;) {
    const port = FIRST_PORT + Math.floor(PORTS * Math.random());
    if (offsets.every((offset) => reserve(port + offset))) return port;
  }
}

/** Returns false if the port was chosen before, or is in use. */
function reserve(port: number): boolean {
  const folder = Deno.env.get(CHOSEN_PORTS);
  if (chosen.has(port)) return false;
  chosen.add(port);
  try {
    if (folder) Deno.mkdirSync(`${folder}/${port}`);
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    return true;
  } catch (error) {
    const { AddrInUse, AlreadyExists } = Deno.errors;
    if (error instanceof AddrInUse || error instanceof AlreadyExists) {
      return false;
    }
    throw error;
  }
}
