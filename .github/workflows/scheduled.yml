name: Scheduled
on:
  schedule: [{cron: "17 3 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  check:
    name: ${{ matrix.step }}
    # Users push copies of this repository to build cpctl. A copy must not run these jobs every night at their cost.
    if: github.repository == 'cpctl/cpctl' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        step: [mistakes, fuzz, peers, swarm, years, shuffle] # the parts of "bash .ci/run scheduled"
    runs-on: ubuntu-24.04 # the step peers needs the conda of this image
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0} # some tests build the previous release
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: 1.27.x, check-latest: true}
      - if: matrix.step == 'peers' # the runner has Maven, Python, npm and Chromium
        run: |
          "$CONDA/bin/conda" create -y -q -p "$RUNNER_TEMP/mamba" --override-channels -c conda-forge micromamba
          echo "$RUNNER_TEMP/mamba/bin" >>"$GITHUB_PATH"
      - run: bash .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
          FUZZTIME: 30s
