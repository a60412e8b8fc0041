# A reusable workflow that runs one job per Kubernetes version and shard, and merges the results into one table.
# live.yml and nightly.yml call it, and so can other repositories: see docs/guide/ci.md.
name: clusters
on:
  workflow_call:
    inputs:
      explore:
        description: Run `recoup explore` instead of `recoup run`.
        type: boolean
        default: false
      arguments:
        description: Arguments of `recoup run` or `recoup explore`, separated by spaces.
        type: string
        required: true
      minutes:
        description: The timeout of each job that runs experiments, in minutes.
        type: number
        required: true
      kubernetes:
        description: Kubernetes versions from clusters/versions.yaml, separated by spaces. Defaults to all of them.
        type: string
        default: ""
      shards:
        description: The number of jobs across which each version's experiments are split.
        type: number
        default: 1
      baseline:
        description: The path of a baseline file written by `recoup baseline`.
        type: string
        default: ""
      repository:
        description: recoup's repository, for example OWNER/recoup. Required if you call this workflow from another repository.
        type: string
        default: ""
      ref:
        description: The tag or commit of recoup to use.
        type: string
        default: ""

permissions:
  contents: read

env:
  CARGO_TERM_COLOR: always
  RUSTUP_TOOLCHAIN: "1.100"
  # One run may call this workflow twice, with and without `explore`. Artifact names must be unique within a run.
  PREFIX: ${{ inputs.explore && 'explore-' || '' }}

jobs:
  # Derives the matrix from versions.yaml, and builds recoup once for all of its jobs.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      versions: ${{ steps.matrix.outputs.versions }}
      shards: ${{ steps.matrix.outputs.shards }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          repository: ${{ inputs.repository || github.repository }}
          ref: ${{ inputs.ref }}
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cargo/registry
            target
          key: build-${{ runner.os }}-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock') }}
          restore-keys: build-${{ runner.os }}-${{ env.RUSTUP_TOOLCHAIN }}-
      - id: matrix
        shell: bash
        env:
          KUBERNETES: ${{ inputs.kubernetes }}
          SHARDS: ${{ inputs.shards }}
        run: |
          versions=$(cargo xtask versions --json | jq -c --arg requested "$KUBERNETES" '
            . as $all | [$requested | scan("[^[:space:],]+")] | unique
            | if . == [] then $all else map(. as $one
              | first($all[] | select(.kubernetes == $one)) // error("unknown version of Kubernetes: \($one)")) end')
          shards=$(jq -cn --argjson n "$SHARDS" '[range(1; $n + 1) | {number: ., of: $n}]')
          printf 'versions=%s\nshards=%s\n' "$versions" "$shards" | tee -a "$GITHUB_OUTPUT"
      - run: cargo build --locked --package recoup --features etcd-client
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ env.PREFIX }}recoup
          path: target/debug/recoup
          if-no-files-found: error
          retention-days: 1

  run:
    needs: build
    name: Kubernetes ${{ matrix.version.kubernetes }}, shard ${{ matrix.shard.number }}/${{ matrix.shard.of }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    strategy:
      fail-fast: false
      matrix:
        version: ${{ fromJSON(needs.build.outputs.versions) }}
        shard: ${{ fromJSON(needs.build.outputs.shards) }}
    steps:
      # Check out the caller's suites and baseline, and then recoup's action.
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          repository: ${{ inputs.repository || github.repository }}
          ref: ${{ inputs.ref }}
          path: .recoup
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: ${{ env.PREFIX }}recoup
          path: ${{ runner.temp }}/bin
      - run: |
          chmod +x "$RUNNER_TEMP/bin/recoup"
          echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"
      - uses: ./.recoup/
        with:
          suites: ${{ !inputs.explore && inputs.arguments || '' }}
          explore: ${{ inputs.explore && (inputs.arguments || '--for 1h') || '' }}
          kubernetes: ${{ matrix.version.kubernetes }}
          kind-version: ${{ matrix.version.kind }}
          baseline: ${{ inputs.baseline }}
          shard: ${{ matrix.shard.number }}/${{ matrix.shard.of }}
          name: ${{ env.PREFIX }}run-${{ matrix.version.kubernetes }}-${{ matrix.shard.number }}

  table:
    needs: [build, run]
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: ${{ env.PREFIX }}recoup
          path: bin
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: ${{ env.PREFIX }}run-*
          path: runs
      - name: merge
        shell: bash
        env:
          VERSIONS: ${{ needs.build.outputs.versions }}
        run: |
          chmod +x bin/recoup
          # The record of a run includes those of its further jobs.
          mapfile -t records < <(find runs -name jobs -prune -o -name events.jsonl.zst -print)
          status=0
          bin/recoup merge "${records[@]}" --out report --kubernetes "$(jq -r 'map(.kubernetes) | join(",")' <<<"$VERSIONS")" ||
            status=$?
          if [ -f report/versions.md ]; then cat report/versions.md; else echo 'The results could not be merged. See the job log.'; fi \
            >> "$GITHUB_STEP_SUMMARY"
          exit "$status"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: always()
        with:
          name: ${{ env.PREFIX }}report
          path: report
          if-no-files-found: warn
