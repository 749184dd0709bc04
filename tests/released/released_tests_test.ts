/**
 * The previous release's own tests of public behaviour pass, unchanged, with the code of this checkout. Our tests
 * cannot show that, as a change that breaks applications may adapt them too. The gate skips those that we have not
 * changed.
 *
 * The variable `RELEASED` narrows the run to paths that contain it, such as `devts/gateway/`.
 */
import { assert, assertEquals } from "@std/assert";
import { IS_GATE, leftOut } from "../../tools/runner/_depth.ts";
import { ROOT } from "../../tools/members.ts";
import { checkoutOf, PREVIOUS, RELEASES } from "../harness/released.ts";
import { EXCEPTIONS } from "./exceptions.ts";
import { forwardToThisCheckout, readTree } from "./forwarding.ts";
import { problemsOf, runTests } from "./outcomes.ts";
import { isUnchanged, publicTests } from "./selection.ts";

/** Parts of paths of which the rule must choose a file. Otherwise it no longer fits the release. */
const REQUIRED: readonly string[] = [
  "devts/adapters/",
  "devts/backup/",
  "devts/cli/",
  "devts/client/client_test",
  "devts/documents/",
  "devts/gateway/gateway_test",
  "devts/gateway/watches",
  "devts/jobs/",
  "devts/postgres/outbox_test",
  "devts/postgres/transactions_test",
  "devts/rate_limit/",
  "devts/sessions/",
  "devts/topics/",
  "devts/workflows/",
  "node/objects/",
  "node/tests/",
];

const root = await checkoutOf(PREVIOUS);
const release = root && await readTree(root);
const ours = await readTree(ROOT);
const chosen = release ? publicTests(release) : [];

const only = Deno.env.get("RELEASED") ?? "";
const { files = [], unchanged = [] } = Object.groupBy(
  chosen.filter((file) => file.includes(only)),
  (file) =>
    IS_GATE && release && isUnchanged(file, release, ours)
      ? "unchanged"
      : "files",
);

Deno.test({
  name: `version ${PREVIOUS} has tests of each feature`,
  ignore: release === null,
  fn() {
    assertEquals(
      REQUIRED.filter((part) => !chosen.some((file) => file.includes(part))),
      [],
      "The rule in tests/released/selection.ts chooses no test of these",
    );
    assert(
      files.length + unchanged.length > 0,
      `No test file has "${only}" in its path`,
    );
  },
});

for (const file of unchanged) {
  Deno.test(leftOut(`${file} of version ${PREVIOUS}`));
}

// Just after a release, all its tests are unchanged.
if (release && files.length > 0) {
  Deno.test({
    name:
      `${files.length} test files of version ${PREVIOUS} pass with this one`,
    timeout: 30 * 60_000,
    async fn(t) {
      await forwardToThisCheckout(release);
      const outcomes = await runTests(release.root, files);
      // As steps, they reach the runner's list of skipped tests, which fails CI.
      for (const { file, test, state } of outcomes) {
        if (state !== "skipped") continue;
        await t.step({ name: `${file}: ${test}`, ignore: true, fn() {} });
      }
      const exceptions = EXCEPTIONS.filter(({ file }) =>
        IS_GATE ? files.includes(file) : file.includes(only)
      );
      const problems = problemsOf(files, outcomes, exceptions);
      assert(
        problems.length === 0,
        [
          `Read a test with \`git show ${
            RELEASES[PREVIOUS]
          }:FILE\`, and see tests/released/exceptions.ts.`,
          ...problems,
        ].join("\n\n"),
      );
    },
  });
}
