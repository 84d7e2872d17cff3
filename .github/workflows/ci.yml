# The stages of .ci/run, each on a machine of its own. Every job has the same Go.
# setup-go hashes files for its cache key, and only the first job saves a key. bin/cache-key gives each stage its own.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  # The newest patch release has security fixes that the toolchain of go.mod may lack.
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      go: ${{ steps.setup.outputs.go-version }}
    steps:
      - id: setup
        uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true, cache: false}

  go:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        stage: [lint, unit, race]
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the compatibility checks read old commits
      - run: mkdir -p bin && echo ${{ matrix.stage }} >bin/cache-key
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ needs.version.outputs.go }}
          cache-dependency-path: |
            go.sum
            bin/cache-key
      - run: .ci/run ${{ matrix.stage }}

  vuln:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: mkdir -p bin && echo vuln >bin/cache-key
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ needs.version.outputs.go }}
          cache-dependency-path: |
            go.sum
            bin/cache-key
      - run: make vuln

  # These stages need root, Debian's programs, network namespaces and cgroups.
  debian:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: buildpack-deps:bookworm
      options: --privileged --pid=host --cgroupns=host --shm-size=2g --tmpfs /tmp:exec
      volumes: ["/lib/modules:/lib/modules:ro"]
    strategy:
      fail-fast: false
      matrix:
        stage: [simulations, network, e2e]
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the upgrade tests build the previous release
      - run: git config --global --add safe.directory "$PWD"
      - run: mkdir -p bin && echo ${{ matrix.stage }} >bin/cache-key
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ needs.version.outputs.go }}
          cache-dependency-path: |
            go.sum
            bin/cache-key
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.stage != 'simulations'
      # The demo also runs without root, and Ubuntu's kernel refuses that by default.
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
        if: matrix.stage == 'network'
      - run: .ci/run ${{ matrix.stage }}
