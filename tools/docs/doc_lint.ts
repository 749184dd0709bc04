/**
 * Runs `deno doc --lint` over the public entries of all published packages in one call. In separate calls,
 * a type of one package would count as private in another.
 *
 * @module
 */

import { publishedMembers } from "../members.ts";

/** Matches the entries that are not linted: those that are not for applications, and one that extends a class of another package. */
const SKIPPED = /\/(?:internal|bull-board)$/;

const members = await publishedMembers();
const entries = members.flatMap(({ folder, exports }) =>
  [...exports].filter(([entry]) => !SKIPPED.test(entry))
    .map(([, file]) => new URL(file, folder).pathname)
);
const { code } = await new Deno.Command(Deno.execPath(), {
  args: ["doc", "--lint", ...entries],
  stdout: "null",
  stderr: "inherit",
}).output();
Deno.exitCode = code;
