# One job per Kubernetes version; live.yml and nightly.yml say how much of the experiments.
name: clusters
on:
  workflow_call:
    inputs:
      arguments:
        description: Arguments of `recoup run`, separated by spaces.
        type: string
        required: true
      minutes:
        description: A job's limit.
        type: number
        required: true

permissions:
  contents: read

env:
  CARGO_TERM_COLOR: always
  RUSTUP_TOOLCHAIN: "1.95"

jobs:
  # versions.yaml is the one list; building recoup here too saves every job of the matrix that time.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      versions: ${{ steps.versions.outputs.json }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cargo/registry
            target
          key: build-${{ runner.os }}-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock') }}
          restore-keys: build-${{ runner.os }}-${{ env.RUSTUP_TOOLCHAIN }}-
      - id: versions
        run: |
          versions=$(cargo xtask versions --json)
          echo "$versions"
          echo "json=$versions" >> "$GITHUB_OUTPUT"
      - run: cargo build --locked --package recoup --features etcd-client
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: recoup
          path: target/debug/recoup
          if-no-files-found: error
          retention-days: 1

  run:
    needs: build
    name: Kubernetes ${{ matrix.kubernetes }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.build.outputs.versions) }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: recoup
          path: bin
      - run: |
          chmod +x bin/recoup
          echo "$PWD/bin" >> "$GITHUB_PATH"
      # The action that others use, too.
      - uses: ./
        with:
          suites: ${{ inputs.arguments }}
          kubernetes: ${{ matrix.kubernetes }}
          kind-version: ${{ matrix.kind }}
          name: run-${{ matrix.kubernetes }}
