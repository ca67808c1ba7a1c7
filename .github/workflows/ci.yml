name: CI
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
jobs:
  check:
    name: ${{ matrix.step }} (Go ${{ matrix.go }})
    strategy:
      fail-fast: false
      matrix:
        step: [lint, build, modules, race, test, suites, daemon, vulncheck] # with the job user, these are "bash .ci/run full"
        go: [1.27.x]
        include: # new users have the newest Go
          - {step: test, go: stable}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {fetch-depth: 0} # some tests build the previous release
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "${{ matrix.go }}", check-latest: true} # the newest patch, which go.mod does not name
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with: {node-version: 26.x}
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with: {python-version-file: .python-version}
      - run: bash .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
      - name: compare with a build by the oldest supported Go # clusters mix both
        if: matrix.go == 'stable'
        run: |
          oldest=go$(go list -m -f '{{.GoVersion}}')
          case $(go env GOVERSION) in "${oldest%.*}".*) echo "skipped, because there is no newer Go"; exit 0 ;; esac
          GOTOOLCHAIN=$oldest go build -o "$RUNNER_TEMP/cpctl" .
          CPCTL_TEST_OTHER_BUILD=$RUNNER_TEMP/cpctl go test -tags integration ./test/compat -run Toolchains
  root: # the other jobs are not root, so they skip these tests
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: 1.27.x, check-latest: true}
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with: {node-version: 26.x}
      - run: sudo apt-get update && sudo apt-get install -y bindfs buildah e2fsprogs iproute2 strace systemd-container
      - run: sudo env "PATH=$PATH" bash .ci/run root # sudo resets PATH
  user: # root sets up the environment, and then runs the tests without privileges
    strategy:
      fail-fast: false
      matrix:
        umask: ["002", "077"]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: 1.27.x, check-latest: true}
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with: {node-version: 26.x}
      - run: sudo env "PATH=$PATH" "CPCTL_TEST_UMASK=$UMASK" bash .ci/run user
        env:
          UMASK: ${{ matrix.umask }}
  macos: # .ci/run and the other tests need Linux
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: 1.27.x, check-latest: true}
      - run: go vet ./...
      - run: go run . demo --once
      - run: go test ./pkg/mutation ./pkg/fsm ./pkg/applier ./pkg/snapshot ./pkg/rpc ./test/portable
      - run: go test ./cmd ./cmd/internal/command/keys -run 'IsDetectedBeforeWriting|KeyExport'
