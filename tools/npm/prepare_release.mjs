/**
 * Fails a release before anything is published, and names the repository in `dist/package.json`. npm refuses
 * provenance without it, and resolves the links of the README against it.
 */
import { spawnSync } from "node:child_process";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";

const MANIFEST = "dist/package.json";
const { GITHUB_OUTPUT, GITHUB_REF_NAME, GITHUB_REPOSITORY, GITHUB_SERVER_URL } =
  process.env;
const manifest = JSON.parse(readFileSync(MANIFEST, "utf8"));
const { name, version } = manifest;

if (GITHUB_REF_NAME !== `v${version}`) {
  throw new Error(
    `Cannot release the tag ${GITHUB_REF_NAME}: the packages have the version ${version}`,
  );
}
const { status, stdout, stderr } = spawnSync("npm", [
  "view",
  name,
  "versions",
  "--json",
], { encoding: "utf8" });
if (status !== 0) {
  throw new Error(
    `Cannot release ${name}: npm does not show it. The first version needs the steps under "Release" in CONTRIBUTING.md\n${stderr}`,
  );
}

const repository = {
  type: "git",
  url: `git+${GITHUB_SERVER_URL}/${GITHUB_REPOSITORY}.git`,
};
writeFileSync(
  MANIFEST,
  `${JSON.stringify({ ...manifest, repository }, null, 2)}\n`,
);
const isOnNpm = [JSON.parse(stdout)].flat().includes(version);
appendFileSync(GITHUB_OUTPUT, `is_on_npm=${isOnNpm}\n`);
