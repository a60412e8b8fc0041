# Every experiment on a real cluster of every Kubernetes version of clusters/versions.yaml.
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
      shards: 6
      minutes: 75
