name: Test

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:
    inputs:
      depth:
        description: With `long`, all tests run instead of the gate, and so does the search.
        type: string
        required: true

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.stages }}
    strategy:
      fail-fast: false
      matrix:
        # The head of `.ci/run` describes them.
        stages:
          - static
          - quick
          - slow:1/4
          - slow:2/4
          - slow:3/4
          - slow:4/4
          - simulated
          - released
          - postgres13 runtimes
          - jsr
          - search
        exclude:
          - stages: ${{ inputs.depth != 'long' && 'search' || '' }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.depth == 'long' && 120 || 40 }}
    env:
      DEPTH: ${{ inputs.depth || 'gate' }}
    container:
      image: node:24-bookworm
      # Some tests make networks of several hosts.
      options: --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests start nodes of released versions, which they read from the history.
          fetch-depth: 0
      # Some tests run in several versions of Node.js, which it installs.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run ${{ matrix.stages }}
