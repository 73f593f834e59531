# Each job runs steps of .ci/run. The slow jobs start only after the quick checks have passed.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        steps: [test, simulations, virtual, checks site]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
      - run: .ci/run ${{ matrix.steps }}

  platforms:
    name: npm test on ${{ matrix.os }}
    needs: quick
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          cache: npm
      - run: npm test

  slow:
    name: ${{ matrix.steps }}
    needs: quick
    strategy:
      fail-fast: false
      matrix:
        include:
          - steps: programs cluster package
          - steps: programs release
          # Only the system tests need privileges, because they create namespaces and mount file systems.
          - steps: programs real
            privileges: --privileged
    runs-on: ubuntu-latest
    timeout-minutes: 45
    # The step `programs` installs Debian packages as root.
    container:
      image: node:26-bookworm
      options: --init ${{ matrix.privileges }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The step `release` builds the commit of the last release.
          fetch-depth: 0
      # The step `programs` needs micromamba for the programs that Debian lacks.
      - uses: mamba-org/setup-micromamba@v3
        if: contains(matrix.steps, 'programs')
        with:
          init-shell: none
      - run: .ci/run ${{ matrix.steps }}
