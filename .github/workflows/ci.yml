# The checks for every commit. actionlint accepts this file, but it has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    strategy:
      fail-fast: false
      matrix:
        shard: [tests, long-tests, simulations, promises, interop, chaos]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          # `npm run promises` builds the earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/interop-tools
      - run: .ci/run ${{ matrix.shard }}

  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04]
        node: ['20.19', '22', '24', '26']
        include:
          - { os: macos-latest, node: '24' }
          - { os: windows-latest, node: '24' }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci
      - run: npm test
