name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml
    with:
      depth: long

  publish:
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: read
      # JSR and npm accept a release from this repository without a stored token.
      id-token: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # Whatever can fail comes before the first upload, and JSR comes last: it never takes a version back.
      - run: npx --yes deno@2.9.11 task npm
      - run: npx --yes deno@2.9.11 task publish:dry
      - run: node tools/npm/prepare_release.mjs
        id: release
      - run: npm publish ./dist --access public --provenance
        if: steps.release.outputs.is_on_npm == 'false'
      - run: npx --yes deno@2.9.11 task publish
