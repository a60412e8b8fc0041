name: recoup
description: Injects faults into the control plane of a kind cluster, and fails if the cluster does not recover in time.

inputs:
  suites:
    description: The experiments to run, and other arguments of `recoup run`, separated by spaces or line breaks. Defaults to the quick set.
    default: ""
  kubernetes:
    description: A Kubernetes version from clusters/versions.yaml, for example 1.36. Defaults to that file's default version.
    default: ""
  kind-config:
    description: The path of your own kind configuration, which replaces the profile of every experiment.
    default: ""
  add-nodes:
    description: "`true` adds the control plane nodes and workers that the experiments need to your kind configuration."
    default: "false"
  app:
    description: "The path of an Application file. recoup installs the application once, and checks it in every experiment."
    default: ""
  check:
    description: Runs `recoup check` with these arguments instead of `recoup run`, for example `deploy/ --load-image shop:dev`.
    default: ""
  explore:
    description: Runs `recoup explore` with these arguments instead of `recoup run`, for example `--for 1h`.
    default: ""
  kind-version:
    description: The kind release to install, for example v0.33.0. Defaults to the release in clusters/versions.yaml.
    default: ""
  baseline:
    description: The path of a baseline file written by `recoup baseline`. An experiment fails if a recovery exceeds its limit in that file.
    default: ""
  shard:
    description: K/N, for example 2/6. Splits the experiments into N shards of similar duration, and runs shard K. Defaults to no sharding.
    default: ""
  fail-on:
    description: "With `inconclusive`, the job fails if an experiment fails or is inconclusive. With `fail`, it fails only if an experiment fails or none passes."
    default: inconclusive
  name:
    description: The name of the artifact that holds the report and the record. Each job of a matrix needs a unique name.
    default: recoup

runs:
  using: composite
  steps:
    # Download the binary for a release tag. Build any other ref from source.
    - name: recoup
      shell: bash
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        if command -v recoup; then exit 0; fi
        cd "$GITHUB_ACTION_PATH"
        to="$RUNNER_TEMP/recoup" program="recoup-$(uname -m)-linux"
        mkdir -p "$to"
        # In a nested action, github.action_ref refers to the outer action. The runner unpacks into _actions/OWNER/NAME/REF.
        if [[ $PWD =~ /_actions/([^/]+/[^/]+)/(.+)$ ]] &&
          gh release download "${BASH_REMATCH[2]}" --repo "${BASH_REMATCH[1]}" --pattern "$program" --pattern "$program.sha256" --dir "$to"; then
          (cd "$to" && sha256sum --check "$program.sha256")
          install "$to/$program" "$to/recoup"
        else
          cargo build --locked --bin recoup --target-dir "$to/target"
          install "$to/target/debug/recoup" "$to/recoup"
        fi
        echo "$to" >> "$GITHUB_PATH"
    # Node images are built for a specific kind release, which may differ from the runner's preinstalled one.
    - name: kind
      shell: bash
      env:
        KIND: ${{ inputs.kind-version }}
        KUBERNETES: ${{ inputs.kubernetes }}
      run: |
        cd "$GITHUB_ACTION_PATH"
        # Trim the trailing newline of a YAML block scalar.
        KIND=$(xargs <<<"$KIND") KUBERNETES=$(xargs <<<"$KUBERNETES")
        go install "sigs.k8s.io/kind@${KIND:-$(sed -n 's/^  release: //p' clusters/versions.yaml)}"
        PATH="$(go env GOPATH)/bin:$PATH"
        go env GOPATH | sed 's|$|/bin|' >> "$GITHUB_PATH"
        # If a Kubernetes version is specified, kind pulls its image.
        scripts/setup ${KUBERNETES:+--no-image}
    - name: run
      shell: bash
      env:
        SUITES: ${{ inputs.suites }}
        KUBERNETES: ${{ inputs.kubernetes }}
        KIND_CONFIG: ${{ inputs.kind-config }}
        ADD_NODES: ${{ inputs.add-nodes }}
        APP: ${{ inputs.app }}
        CHECK: ${{ inputs.check }}
        EXPLORE: ${{ inputs.explore }}
        BASELINE: ${{ inputs.baseline }}
        SHARD: ${{ inputs.shard }}
        FAIL_ON: ${{ inputs.fail-on }}
      run: '"$GITHUB_ACTION_PATH/scripts/github-run"'
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      if: always()
      with:
        name: ${{ inputs.name }}
        # An undo log may hold a deleted Secret.
        path: |
          recoup-runs
          !recoup-runs/**/ledger.jsonl
          !recoup-runs/*.kubeconfig
        if-no-files-found: warn
