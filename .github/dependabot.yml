# The packages of bench/peers/ are left out: its results name their versions.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
  - package-ecosystem: npm
    directories: [/tools/npm, /tools/conformance]
    schedule:
      interval: monthly
    groups:
      tools:
        patterns: ["*"]
  # One pull request changes both, as they must have the same versions.
  - package-ecosystem: deno
    directories: [/, /examples]
    schedule:
      interval: monthly
    groups:
      libraries:
        patterns: ["*"]
