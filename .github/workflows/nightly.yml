# Runs every experiment on each Kubernetes version in clusters/versions.yaml, tests the kind
# provider, and builds the library with the newest dependencies.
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

  # The tests in clusters/tests that need kind. `cargo test` ignores them.
  providers:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        tests: [kind_live, shapes]
    env:
      RUSTUP_TOOLCHAIN: "1.100"
      RECOUP_TEST_CLUSTER: foreign
      TESTS: ${{ matrix.tests }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: ./scripts/setup
      - run: cargo test --locked --test providers --no-run
      - name: select the default node image
        run: |
          version=$(sed -n 's/^default: //p' clusters/versions.yaml)
          sed -n "/kubernetes: $version/,/digest:/ s/^    image: /KIND_NODE_IMAGE=/p" clusters/versions.yaml >> "$GITHUB_ENV"
      - name: create a cluster that recoup does not own
        if: matrix.tests == 'kind_live'
        run: |
          kind create cluster --name "$RECOUP_TEST_CLUSTER" --image "$KIND_NODE_IMAGE" --wait 5m --config - <<'END'
          kind: Cluster
          apiVersion: kind.x-k8s.io/v1alpha4
          nodes: [{role: control-plane}, {role: worker}]
          END
          kubectl wait --for=condition=Ready nodes --all --timeout=5m
      - name: load the kernel modules for kube-proxy's IPVS mode
        if: matrix.tests == 'shapes'
        run: sudo modprobe --all ip_vs ip_vs_rr
      # The tests share clusters and cluster names, so they must run one at a time.
      - run: cargo test --locked --test providers "$TESTS" -- --ignored --nocapture --test-threads 1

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
