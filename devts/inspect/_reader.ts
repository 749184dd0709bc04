import type { Node } from "@devts/node";
import { inspect } from "./mod.ts";

const credential = "a credential of a test";

/** Inspects a node, and returns a function that requests a route with the credential. */
export function readerOf(node: Node): (route: string) => Promise<Response> {
  const handler = inspect(node, { credential });
  const headers = { authorization: `Bearer ${credential}` };
  return (route) =>
    handler(new Request(`http://localhost/${route}`, { headers }));
}
