# Runs every experiment and `recoup explore` on each Kubernetes version in clusters/versions.yaml, and builds the
# library with the newest dependencies.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly
  cancel-in-progress: false

jobs:
  nightly:
    uses: ./.github/workflows/clusters.yml
    with:
      arguments: --all
      shards: 8
      minutes: 75

  explore:
    uses: ./.github/workflows/clusters.yml
    with:
      explore: true
      arguments: --for 50m --seed ${{ github.run_id }}
      shards: 2
      minutes: 80

  # A user's crate does not have our lock file.
  newest-dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install stable --profile minimal
      - run: cargo +stable update && cargo +stable check --tests
        working-directory: examples/operator
