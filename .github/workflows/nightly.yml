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
        parts: [promises tool-chains alerts image host-, interop, crash power-cuts chaos bench fuzz, scale, mutations, sim-, kubernetes]
        # That part needs a cluster: the variable GANTRY_KUBERNETES_OPTIONS, and the secret KUBECONFIG.
        exclude:
          - parts: ${{ vars.GANTRY_KUBERNETES_OPTIONS == '' && 'kubernetes' || '' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          # `npm run promises` builds the earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/interop-tools
      - if: matrix.parts == 'kubernetes'
        env:
          TEXT: ${{ secrets.KUBECONFIG }}
        run: |
          printf '%s' "$TEXT" >"$RUNNER_TEMP/kubeconfig"
          echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
      - run: .ci/nightly ${{ matrix.parts }}
        env:
          GANTRY_KUBERNETES_OPTIONS: ${{ vars.GANTRY_KUBERNETES_OPTIONS }}
