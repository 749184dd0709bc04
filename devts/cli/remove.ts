// deno-lint-ignore-file no-console -- writes for a person

/** The command that retires a storage server. */
import type { Node } from "@devts/node";
import { removeServer } from "@devts/node/objects";
import type { Arguments } from "./arguments.ts";
import { printJson, showProgress } from "./output.ts";

/** Removes the server that the first argument names. The id must be complete: the server may be down. */
export async function remove(
  { node, args: [id = ""], isJson }: Arguments & { readonly node: Node },
): Promise<void> {
  const work = `Moving the replicas of ${id}`;
  let moved = 0;
  let awaited = "";
  try {
    await removeServer(node, id, {
      onProgress({ left, total, down }) {
        moved = total;
        if (left > 0 && down.length > 0 && down.join(", ") !== awaited) {
          showProgress(work, 1);
          awaited = down.join(", ");
          console.error(
            `Replicas may wait for servers that are down: ${awaited}`,
          );
        }
        if (total > 0) showProgress(work, 1 - left / total);
      },
    });
  } finally {
    showProgress(work, 1);
  }
  if (isJson) printJson({ removed: id, partitions: moved });
  else {
    console.log(
      `Removed ${id}: every key has its replicas on other servers. If it still runs, stop it.`,
    );
  }
}
