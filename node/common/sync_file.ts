/** Makes files durable. With Yarn's Plug'n'Play only `fsync` can, and under `node --permission` at most the handle. */
import { propertiesOf } from "./properties.ts";

/** Syncs an open file or folder. The caller passes `fsync` of `node:fs`, which this module must not load in a browser. */
export async function syncFile(
  file: { readonly fd: number; sync(): Promise<void> },
  fsync: (fd: number, done: (error: Error | null) => void) => void,
): Promise<void> {
  try {
    await new Promise<void>((resolve, reject) =>
      fsync(file.fd, (error) => error ? reject(error) : resolve())
    );
  } catch (error) {
    // After an I/O error, a second sync can succeed although the data is lost.
    if (propertiesOf(error).code !== "ERR_ACCESS_DENIED") throw error;
    await file.sync().catch((cause: unknown) => {
      if (propertiesOf(cause).code !== "ERR_ACCESS_DENIED") throw cause;
      throw new Error(
        "this version of Node.js forbids fsync under --permission, so a power failure could lose the file; run this process without that flag, or use `devts backup`",
        { cause },
      );
    });
  }
}
