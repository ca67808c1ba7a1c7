name: CI
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
jobs:
  check:
    name: ${{ matrix.step }}
    strategy:
      fail-fast: false
      matrix:
        step: [lint, build, modules, fuzz, race, test] # the steps of .ci/run
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0} # some tests build earlier versions
      - uses: actions/setup-go@v5
        with: {go-version: 1.26.x, check-latest: true} # the newest patch, which go.mod does not name
      - run: bash .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
