# The stages of .ci/run, each on a machine of its own.
name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by release
permissions:
  contents: read
jobs:
  go:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run lint, .ci/run unit, .ci/run race]
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the compatibility checks read old commits
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: ${{ matrix.command }}

  # The newest patch release of Go has its security fixes, and builds what is published.
  vuln:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true}
      - run: make vuln

  # These stages need root, Debian's programs, network namespaces and cgroups.
  debian:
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
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.stage != 'simulations'
      # The demo also runs without root, and Ubuntu's kernel refuses that by default.
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
        if: matrix.stage == 'network'
      - run: .ci/run ${{ matrix.stage }}
