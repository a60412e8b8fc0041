# Searches for Kubernetes bugs on each version in clusters/versions.yaml. It is a workflow of its own, so that a new bug
# does not turn the regression tests red.
name: explore
on:
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: explore
  cancel-in-progress: false

jobs:
  explore:
    uses: ./.github/workflows/clusters.yml
    with:
      explore: true
      arguments: --for 90m --seed ${{ github.run_id }}
      shards: 2
      minutes: 120
