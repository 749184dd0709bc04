/** Runs that 0.8.0 has left in the middle of a cancel. */
import { assertEquals } from "@std/assert";
import { KeyStore } from "@devts/node/objects/internal";
import { PermanentError, type Step } from "../mod.ts";
import { HEAD, type Head, STEP, type StepRow } from "../rows.ts";
import { HOUR, Lab } from "./_lab.ts";

/** Stores the rows of a run that fails as 0.8.0 did, until it is disposed. `rules` is `undefined` for `workflow()`. */
function storeAsBefore(rules: "safe" | undefined): Disposable {
  const { set } = KeyStore.prototype;
  KeyStore.prototype.set = function (name, value): void {
    if (name === HEAD && (value as Head).ended !== undefined) {
      const { version, nonce, state, started, ended, error } = value as Head;
      value = { version, nonce, state, started, ended, error, rules };
    } else if (name.startsWith(STEP)) {
      const { shield: _, isRetriable: __, ...row } = value as StepRow;
      value = row;
    }
    set.call(this, name, value);
  };
  return { [Symbol.dispose]: () => void (KeyStore.prototype.set = set) };
}

for (
  const [form, rules, expected] of [
    ["a definition", "safe", ["cancelled", "unlock", "refund"]],
    ["workflow()", undefined, ["failed", "unlock"]],
  ] as const
) {
  Deno.test(`a compensation that has failed before a finally blocks no stored run of ${form}`, async () => {
    await using lab = new Lab();
    const deploy = (refund: () => unknown) =>
      lab.deploy((step: Step) =>
        step.waitFor("never").catch(async (error) => {
          try {
            await step.shielded.do("refund", refund);
          } finally {
            await step.shielded.do("unlock", lab.effect("unlock"));
          }
          throw error;
        })
      );
    const before = await deploy(() =>
      Promise.reject(new PermanentError("down"))
    );
    const id = await before.start();
    await lab.clock.advance(HOUR);
    {
      using _ = storeAsBefore(rules);
      await before.cancel(id);
      await lab.clock.advance(HOUR);
    }
    const after = await deploy(lab.effect("refund"));
    // The first retry finds out that the refund can be repeated.
    for (let left = 2; left > 0; left--) {
      await after.retry(id);
      await lab.clock.advance(HOUR);
    }
    assertEquals([(await after.get(id))?.state, ...lab.seen], [...expected]);
  });
}
