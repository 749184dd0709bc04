/**
 * Credentials for a transport that can encrypt, with certificates that each node issues
 * itself. They are derived from the secret of its cluster or from its own keys, and need
 * no files and no tools.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport/certificates";
