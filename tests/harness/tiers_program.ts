// deno-lint-ignore-file no-console -- it reports its start on stdout

/**
 * A worker with objects and sessions. Its argument is the URL of the database. With a second
 * one, its class has one more method. It drains at the end of its input.
 */
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sessions } from "@devts/devts/sessions";
import { postgres } from "@devts/devts/storage/postgres";

class Room extends KeyedObject {
  old(): void {}
}

class NewRoom extends Room {
  added(): string {
    return this.key;
  }
}

const [url = "", isNew] = Deno.args;
const storage = postgres(url);
const node = createNode({ cluster: "shop", storage, logLevel: "error" });
node.use("rooms", objects(isNew ? NewRoom : Room));
node.use("logins", sessions());
await node.start({ listen: "tcp://127.0.0.1:0" });
console.log("started");
await Array.fromAsync(Deno.stdin.readable);
await node.drain();
Deno.exit();
