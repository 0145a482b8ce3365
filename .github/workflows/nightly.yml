# The slow checks. actionlint accepts this file, but it has not run on GitHub yet.
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        # GitHub ends a job after six hours. Together these words choose every part of `.ci/nightly --list`.
        parts: [promises tool-chains alerts image host-, interop, crash power-cuts chaos bench fuzz, scale, mutations, sim-]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          # `npm run promises` builds the earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/interop-tools
      - run: .ci/nightly ${{ matrix.parts }}
