# Publishes the packages, images and checksums of a version tag.
name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
jobs:
  # The newest patch release of Go has security fixes that the toolchain of go.mod may lack. The later jobs use the same.
  vuln:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      go: ${{ steps.setup.outputs.go-version }}
    steps:
      - uses: actions/checkout@v5
      - id: setup
        uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true, cache: false}
      - run: make vuln

  gate:
    needs: vuln
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: buildpack-deps:bookworm
      options: --privileged --pid=host --cgroupns=host --shm-size=2g --tmpfs /tmp:exec
      volumes: ["/lib/modules:/lib/modules:ro"]
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the gate compares with the previous release, and builds it
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ needs.vuln.outputs.go }}
          cache: false
      - uses: mamba-org/setup-micromamba@v2
      # The demo also runs without root, and Ubuntu's kernel refuses that by default.
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: make setup FOR=nightly
      - run: .ci/gate
      - uses: actions/upload-artifact@v4
        if: always()
        with: {name: gate, path: bin/gate}

  release:
    needs: [vuln, gate]
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ needs.vuln.outputs.go }}
          cache: false
      - run: .ci/release "$GITHUB_REF_NAME"
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$PRERELEASE" --notes-file bin/notes.md bin/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
