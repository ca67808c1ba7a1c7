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
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with: {node-version: 26.x}
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with: {python-version-file: .python-version}
      - if: matrix.step == 'peers' # the runner has Chromium and a Maven; .ci/tools selects or downloads Java 25 and Maven 3.10
        run: |
          "$CONDA/bin/conda" create -y -q -p "$RUNNER_TEMP/mamba" --override-channels -c conda-forge micromamba
          echo "$RUNNER_TEMP/mamba/bin" >>"$GITHUB_PATH"
      - run: bash .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
          FUZZTIME: 30s
