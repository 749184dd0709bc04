/// <reference lib="dom" />
/**
 * Program of the page that `browser_guest_test.ts` opens. The page is a guest. It requests
 * its rights from the server that serves it, and no script can read its private key.
 *
 * @module
 */
import { createNode } from "@devts/devts/browser";
import {
  encodePublicKey,
  identityFromKeyPair,
} from "@devts/devts/protocol/identity";
import { hopRouter } from "@devts/devts/routing/hop";

/** The events that the page and the cluster exchange. */
export interface GuestEvents {
  /** The guest may emit this event. */
  say(text: string): void;
  /** The guest may not send this event. */
  wipe(): void;
  /** The guest handles this event. */
  double(number: number): number;
  /** The guest may not receive this event. */
  internal(text: string): void;
}

/** Joins the cluster of the server that serves this page. */
async function main(): Promise<void> {
  const keys = await crypto.subtle.generateKey("Ed25519", false, [
    "sign",
    "verify",
  ]);
  if (!("privateKey" in keys)) throw new TypeError("There is no key pair");
  const { key } = await identityFromKeyPair(keys);
  const response = await fetch("grant", {
    method: "POST",
    body: encodePublicKey(key),
  });
  const granted = new Uint8Array(await response.arrayBuffer());
  const node = createNode<GuestEvents>({
    cluster: "test",
    identity: await identityFromKeyPair(keys, granted),
    ...location.search === "?relays" && { router: hopRouter() },
  });
  node.on("double", (number) => 2 * number);
  node.on("internal", (text) => node.emit("say", `it heard ${text}`));
  await node.join(`${location.origin.replace(/^http/, "ws")}/cluster`);
  await node.emit("say", "hello from a guest");
  await node.ready({ members: location.search === "?relays" ? 2 : 1 });
  for (const id of node.members.keys()) {
    try {
      await node.request(id, "wipe");
    } catch (error) {
      await node.emit("say", error instanceof Error ? error.message : "");
    }
  }
}

if (typeof document !== "undefined") await main();
