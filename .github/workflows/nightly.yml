# The parts of the suites in .ci/nightly. Each has a machine of its own, because a job may run for only six hours.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
      go: ${{ steps.setup.outputs.go-version }}
    steps:
      - uses: actions/checkout@v5
      - id: setup
        uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true, cache: false}
      - id: list
        run: |
          echo "parts=$(.ci/nightly -list | cut -d: -f1 | jq --raw-input --null-input --compact-output '[inputs]')" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: buildpack-deps:bookworm
      options: --privileged --pid=host --cgroupns=host --shm-size=2g --tmpfs /tmp:exec
      volumes: ["/lib/modules:/lib/modules:ro"]
    strategy:
      fail-fast: false
      max-parallel: 10
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # some parts build the previous release
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ needs.list.outputs.go }}
      - uses: mamba-org/setup-micromamba@v2
      - run: make setup FOR=nightly
      - run: .ci/nightly ${{ matrix.part }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with: {name: "nightly-${{ strategy.job-index }}", path: bin/nightly}
