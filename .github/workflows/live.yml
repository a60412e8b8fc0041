# Runs the quick set on a kind cluster for each Kubernetes version in clusters/versions.yaml.
name: live
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  # A group keeps only one pending run, so each commit of main has its own.
  group: live-${{ github.ref == 'refs/heads/main' && github.sha || github.ref }}
  cancel-in-progress: ${{ github.ref != 'refs/heads/main' }}

jobs:
  live:
    uses: ./.github/workflows/clusters.yml
    with:
      arguments: --smoke
      minutes: 45

  # Runs the examples, which use the library the way a user's crate does.
  examples:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: "1.100"
      RECOUP_RUNS: ${{ github.workspace }}/recoup-runs
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: ./scripts/setup
      - run: examples/run --long
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: always()
        with:
          name: examples
          path: |
            recoup-runs
            !recoup-runs/**/ledger.jsonl
          if-no-files-found: warn
          retention-days: 14
