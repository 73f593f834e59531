# Runs the steps of .ci/run that a change does not wait for.
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        steps: [e2e, timing, long, stacks, oldest_node, themes, seeds, deploy, mutants]
    runs-on: ubuntu-latest
    timeout-minutes: 300
    # The system tests create namespaces and mount file systems.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run programs ${{ matrix.steps }}
