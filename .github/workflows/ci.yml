# The checks that every change must pass. They need no cluster; live.yml runs the tests on real clusters.
name: ci
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  # A group keeps only one pending run, so each commit of main has its own.
  group: ci-${{ github.ref == 'refs/heads/main' && github.sha || github.ref }}
  # A newer push makes the older run obsolete.
  cancel-in-progress: ${{ github.ref != 'refs/heads/main' }}

env:
  CARGO_TERM_COLOR: always
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cargo/registry
            target
          key: ${{ github.job }}-${{ runner.os }}-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock') }}
          restore-keys: ${{ github.job }}-${{ runner.os }}-${{ env.RUSTUP_TOOLCHAIN }}-
      - run: cargo fmt --all --check
      - run: cargo clippy --locked --workspace --all-targets -- -D warnings
      - run: cargo xtask check
      - run: cargo xtask docs --check
      - name: shell scripts
        run: shellcheck scripts/book scripts/setup scripts/protoc scripts/release scripts/kernel-test/* scripts/github-run .ci/run examples/run examples/*/build-image
      - name: workflows
        run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
      - name: the kind checksums match the published release
        run: |
          release=$(sed -n 's/^  release: //p' clusters/versions.yaml)
          for arch in amd64 arm64; do
            curl -fsSL "https://github.com/kubernetes-sigs/kind/releases/download/$release/kind-linux-$arch.sha256sum" |
              grep -F "$(sed -n "s/^  $arch: //p" clusters/versions.yaml)"
          done

  test:
    runs-on: ${{ matrix.os }}
    # The runners of private repositories have two cores.
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    env:
      # With `auto`, the cluster type would depend on the tools that the runner happens to have.
      RECOUP_CLUSTER: sim
      NEXTEST: "0.9.116"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cargo/registry
            target
          key: ${{ github.job }}-${{ matrix.os }}-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock') }}
          restore-keys: ${{ github.job }}-${{ matrix.os }}-${{ env.RUSTUP_TOOLCHAIN }}-
      - run: ./scripts/setup && cargo test --locked
        env:
          RECOUP_SWEEPS: all
      - name: the script tests that need jq
        run: cargo test --locked --test scripts -- --ignored
      - name: the tests that need IPv6
        run: cargo test --locked --workspace --bin recoup-node -- --ignored
      - name: every experiment on the simulated cluster
        run: cargo test --locked --test suites -- --include-ignored
      - name: test names do not depend on the cluster type
        run: |
          cargo test --locked --test suites -- --list | grep -x 'etcd::leader-loss::kill: test'
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cargo/bin/cargo-nextest
          key: cargo-nextest-${{ env.NEXTEST }}-${{ matrix.os }}
      - run: command -v cargo-nextest || cargo install --locked "cargo-nextest@$NEXTEST"
      - name: every experiment in two nextest partitions, then merged
        run: |
          export RECOUP_RUNS="$RUNNER_TEMP/partitions"
          for part in 1 2; do
            cargo nextest run --locked --test suites --run-ignored all --partition "count:$part/2"
          done
          cargo recoup merge "$RECOUP_RUNS"/* --out "$RUNNER_TEMP/merged"
          # nextest starts one run per experiment. The merged results must contain all of them.
          test "$(jq '.experiments | map(.id) | unique | length' "$RUNNER_TEMP/merged/results.json")" = "$(cargo recoup list --output json | jq length)"
      - name: the tests of the benchmarks
        run: cargo test --locked --workspace --bin recoup-bench -- --include-ignored --test-threads 1
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with: {python-version: "3.15"}
      - name: junit.xml is valid, and other tools can read it
        run: |
          python3 -m venv "$RUNNER_TEMP/python"
          export PATH="$RUNNER_TEMP/python/bin:$PATH"
          pip install lxml==6.2.1 junitparser==5.0.3 junit2html==31.1.4
          # The schema is part of pytest's source.
          pip download --no-deps --no-binary pytest --dest "$RUNNER_TEMP" pytest==9.2.0
          tar xzf "$RUNNER_TEMP"/pytest-*.tar.gz -C "$RUNNER_TEMP" --wildcards --strip-components=3 '*/junit-10.xsd'
          cat > "$RUNNER_TEMP/check.py" <<'END'
          import sys
          from junitparser import JUnitXml
          from lxml import etree
          schema, file = sys.argv[1:]
          etree.XMLSchema(file=schema).assertValid(etree.parse(file))
          assert JUnitXml.fromfile(file).tests > 0
          END
          # Simulated runs normally have no failures, so also check a snapshot that has every verdict.
          sed -n '/^<?xml/,$p' harness/report/tests/snapshots/report__text__junit_of_a_mixed_run.snap > "$RUNNER_TEMP/mixed.xml"
          for file in recoup-runs/*/junit.xml "$RUNNER_TEMP/mixed.xml"; do
            python3 "$RUNNER_TEMP/check.py" "$RUNNER_TEMP/junit-10.xsd" "$file"
            junit2html "$file" "$RUNNER_TEMP/junit.html"
          done
      - name: summary
        if: always()
        run: cat recoup-runs/*/summary.md >> "$GITHUB_STEP_SUMMARY" || echo 'No run wrote a summary.' >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: always()
        with:
          name: runs-${{ matrix.os }}
          path: |
            recoup-runs
            !recoup-runs/**/ledger.jsonl
          if-no-files-found: warn
          retention-days: 14

  # The build must need only a checkout, cargo and a C compiler.
  bare:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-slim-trixie
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: cargo build --locked

  # The installation methods in docs/guide/install.md that build from source.
  install:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        # cargo cannot fetch from a shallow clone.
        with: {persist-credentials: false, fetch-depth: 0}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: cargo install, outside of the checkout and without protoc
        working-directory: ${{ runner.temp }}
        env:
          PROTOC: /nonexistent
        run: |
          cargo install --locked --debug --git "file://$GITHUB_WORKSPACE" recoup
          recoup run --cluster sim
      - name: the library as a git dependency, without protoc
        working-directory: ${{ runner.temp }}
        env:
          PROTOC: /nonexistent
        run: |
          cp -r "$GITHUB_WORKSPACE/examples/operator" .
          cd operator
          sed -i "s|^recoup = .*|recoup = { git = \"file://$GITHUB_WORKSPACE\" }|" Cargo.toml
          cargo check --all-targets
      - name: the container image
        run: recoup run --in-container --cluster sim

  book:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    env:
      MDBOOK: "0.5.2"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cargo/bin/mdbook
          key: mdbook-${{ env.MDBOOK }}-${{ runner.os }}
      - run: command -v mdbook || cargo install --locked "mdbook@$MDBOOK"
      - run: scripts/book

  deny:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    env:
      CARGO_DENY: "0.20.2"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cargo/bin/cargo-deny
          key: cargo-deny-${{ env.CARGO_DENY }}-${{ runner.os }}
      - run: command -v cargo-deny || cargo install --locked "cargo-deny@$CARGO_DENY"
      - run: cargo deny --locked check
