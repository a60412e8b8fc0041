# Tests the node agent against real kernels (docs/internals/kernel-test.md), and checks the build on macOS.
name: kernel
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  # A group keeps only one pending run, so each commit of main has its own.
  group: kernel-${{ github.ref == 'refs/heads/main' && github.sha || github.ref }}
  cancel-in-progress: ${{ github.ref != 'refs/heads/main' }}

env:
  CARGO_TERM_COLOR: always

jobs:
  runner:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: load netem, which Ubuntu's cloud kernels may ship in a separate package
        run: |
          if ! sudo modprobe sch_netem; then
            sudo apt-get update -q
            sudo apt-get install -y -q --no-install-recommends "linux-modules-extra-$(uname -r)"
          fi
      - run: scripts/kernel-test/run --here
      - run: ./scripts/setup
      - run: scripts/kernel-test/run --nodes

  guest:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-slim-bookworm
    strategy:
      fail-fast: false
      matrix:
        kernel: [linux-image-amd64, linux-image-6.12-amd64]
    env:
      RECOUP_KERNEL_PACKAGE: ${{ matrix.kernel }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: scripts/kernel-test/run

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target aarch64-unknown-linux-musl
      - run: cargo check --locked --workspace
      - name: the embedded node agent is a Linux binary (clusters/build.rs only warns if it is not)
        run: file target/debug/build/recoup-clusters/*/out/recoup-node | grep ELF
