name: recoup
description: Breaks the control plane of a kind cluster on this runner, and fails if it does not recover in time.

inputs:
  suites:
    description: Which experiments, and further arguments of `recoup run`, separated by spaces or line breaks. Without any, the quick set runs.
    default: ""
  kubernetes:
    description: A Kubernetes version of clusters/versions.yaml, as in 1.36. Without one, the default of that list.
    default: ""
  kind-config:
    description: The path of your own kind configuration, which replaces the profile of every experiment.
    default: ""
  add-nodes:
    description: "`true` adds the control planes and workers that the experiments need to your kind configuration."
    default: "false"
  app:
    description: "The path of a file of `kind: Application`. It is installed once, and put under every experiment."
    default: ""
  check:
    description: The arguments of `recoup check`, as in `deploy/ --load-image shop:dev`. It then runs in place of `recoup run`.
    default: ""
  explore:
    description: The arguments of `recoup explore`, for example `--for 1h`. It then runs in place of `recoup run`.
    default: ""
  kind-version:
    description: The kind release, as in v0.33.0. Without one, that of clusters/versions.yaml.
    default: ""
  baseline:
    description: The path of a file of `recoup baseline`. A recovery that is slower than its limit there fails.
    default: ""
  shard:
    description: K/N, as in 2/6, runs part K of N parts that take equally long. Without it, all experiments run.
    default: ""
  fail-on:
    description: "`inconclusive` also fails the job if an experiment gave no verdict; `fail` only if the cluster failed one, or if none passed."
    default: inconclusive
  name:
    description: The name of the artifact with the report and the record. Each job of a matrix needs its own.
    default: recoup

runs:
  using: composite
  steps:
    # A release has programs for its tag; any other commit is compiled.
    - name: recoup
      shell: bash
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        if command -v recoup; then exit 0; fi
        cd "$GITHUB_ACTION_PATH"
        to="$RUNNER_TEMP/recoup" program="recoup-$(uname -m)-linux"
        mkdir -p "$to"
        # Inside another action, github.action_ref is the outer one's. The runner unpacks into _actions/OWNER/NAME/REF.
        if [[ $PWD =~ /_actions/([^/]+/[^/]+)/(.+)$ ]] &&
          gh release download "${BASH_REMATCH[2]}" --repo "${BASH_REMATCH[1]}" --pattern "$program" --pattern "$program.sha256" --dir "$to"; then
          (cd "$to" && sha256sum --check "$program.sha256")
          install "$to/$program" "$to/recoup"
        else
          cargo build --locked --bin recoup --target-dir "$to/target"
          install "$to/target/debug/recoup" "$to/recoup"
        fi
        echo "$to" >> "$GITHUB_PATH"
    # A node image belongs to a kind release; the runner's own may be another one.
    - name: kind
      shell: bash
      env:
        KIND: ${{ inputs.kind-version }}
        KUBERNETES: ${{ inputs.kubernetes }}
      run: |
        cd "$GITHUB_ACTION_PATH"
        # A block of YAML ends with a line break.
        KIND=$(xargs <<<"$KIND") KUBERNETES=$(xargs <<<"$KUBERNETES")
        go install "sigs.k8s.io/kind@${KIND:-$(sed -n 's/^  release: //p' clusters/versions.yaml)}"
        PATH="$(go env GOPATH)/bin:$PATH"
        go env GOPATH | sed 's|$|/bin|' >> "$GITHUB_PATH"
        # kind itself downloads the image of a version that is named.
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
    - name: node logs
      if: failure()
      shell: bash
      run: |
        for name in $(kind get clusters); do
          kind export logs --name "$name" "recoup-runs/logs/$name" || true
        done
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      if: always()
      with:
        name: ${{ inputs.name }}
        path: recoup-runs
        if-no-files-found: warn
