# raftvip: everything that a developer runs. "make test" sets up what it needs.

GO          ?= go
VERSION     ?= $(shell git describe --tags --always --dirty --abbrev=9 2>/dev/null || echo devel)
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
FUZZTIME    ?= 5s

# The size of the daemon may not pass this: what talks to clouds and routers is in programs of its
# own, and costs it 1 MiB at most. It was 22.4 MB without announcers and 23.1 with them; the API's roles,
# rotation, own PKI, message IDs and the scripts' service add 0.6.
CORE_MAX    := 24000000
# The size of raftvip-bgp may not pass this: 12.8 MB and a tenth. It was 17.8 MB with the tracing of
# gRPC, which calls methods by name, so that the linker keeps them all.
BGP_MAX     := 14200000
# That of raftvip-cloud: 15.1 MB and a tenth. The libraries of the providers stay small as long as
# nothing calls their methods by name, or their clients are in no Go interface.
CLOUD_MAX   := 16600000

# Debian packages that the tests and the model use.
PACKAGES := systemd keepalived iproute2 nftables tcpdump iputils-arping procps util-linux frr bird2 spin gcc libc6-dev man-db prometheus
PACKAGES += chromium curl fonts-dejavu-core tmux openapi-specification
PACKAGES += e2fsprogs qemu-system-x86 cpio kmod xz-utils
# And those that only the nightly tests use.
NIGHTLY  := debootstrap lintian rpm awscli neutron-server exabgp qemu-system-arm

# The tests of the image, the Ansible role and the manifests use these,
PACKAGES += podman crun busybox-static curl ansible-core python3-apt python3-jsonschema python3-yaml
# and cloud-init, which itself is not installed (see bin/cloud-init.deb), these.
PACKAGES += python3-configobj python3-jsonpatch python3-netifaces python3-oauthlib python3-requests python3-serial

# Nothing of the machine or the folder is in what is built.
GO_BUILD = CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=false -tags grpcnotrace -ldflags "-s -w -X main.version=$(VERSION)"

.PHONY: build setup check vuln site lint-kubernetes test unit netns fuzz model sim sim-nodes kernels soak hostile linearizable cloud-faults mutations year demo chaos bench nightly clean

# at_most fails where a program has more bytes than it may.
at_most = size=$$(stat -c %s bin/$(1) 2>/dev/null || echo 0); [ $$size -le $(2) ] || \
	{ echo "error: $(1) has $$size bytes, more than $(2): what makes it so much larger?" >&2; exit 1; }

build:
	$(GO_BUILD) -o bin/ $(PROGRAMS:%=./cmd/%)
	@$(call at_most,raftvip,$(CORE_MAX))
	@$(call at_most,raftvip-bgp,$(BGP_MAX))
	@$(call at_most,raftvip-cloud,$(CLOUD_MAX))

include deploy/package/package.mk

# setup installs missing Debian packages; it does nothing where all are there.
setup:
	@missing=""; for p in $(PACKAGES); do dpkg-query -W -f='$${Status}' $$p 2>/dev/null | grep -q "ok installed" || missing="$$missing $$p"; done; \
	if [ -n "$$missing" ]; then \
		echo "installing$$missing"; \
		[ "$$(id -u)" = 0 ] || { echo "error: must be root to install packages" >&2; exit 1; }; \
		apt-get update -q >/dev/null && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends $$missing >/dev/null; \
	fi

# Only the machines of the tests unpack cloud-init. Installed here, it would reconfigure this
# machine at its next boot.
bin/cloud-init.deb:
	mkdir -p bin
	cd bin && { apt-get download -q cloud-init || { apt-get update -q && apt-get download -q cloud-init; }; }
	mv bin/cloud-init_*.deb $@

# site writes the documentation to bin/site, and fails on a broken link.
site: build
	rm -rf bin/site
	$(GO) run ./internal/lab/cmd/site bin/raftvip bin/site

# lint-kubernetes validates the manifests against the API types of Kubernetes.
lint-kubernetes:
	cd deploy/kubernetes/lint && $(GO) test -count=1 .

# check is everything that needs no test run: format, vet, staticcheck, modules.
check:
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$unformatted" ]; then echo "gofmt would change:"; echo "$$unformatted"; exit 1; fi
	$(GO) vet -tags vm,sim,nightly ./...
	$(GO) run $(STATICCHECK) -tags vm,sim,nightly ./...
	$(GO) mod tidy -diff
	$(GO) mod verify

# vuln looks for known vulnerabilities in the code that the programs call. It is no part of check,
# as it needs the network for Go's vulnerability database.
vuln:
	$(GO) run $(GOVULNCHECK) ./cmd/...

# test runs everything: unit tests with the race detector, then the tests that use
# network namespaces, which need root.
test: setup unit netns

unit:
	GORACE="suppressions=$(CURDIR)/.ci/race" $(GO) test -race -timeout 25m ./...

# Privileged tests are never skipped here: RAFTVIP_NETNS makes a skip a failure.
# One package at a time, as they measure and share two cores with the kernel; of e2e three
# tests, as they mostly wait.
netns:
	@[ "$$(id -u)" = 0 ] || { echo "error: the namespace tests must run as root" >&2; exit 1; }
	RAFTVIP_NETNS=1 $(GO) test -count=1 -p 1 -timeout 40m ./vip/... ./vrrpcompat/... ./internal/testutil/netlab/... ./cmd/raftvip-bgp/internal/bgp/... ./internal/check/... ./cmd/raftvip-cloud/internal/cloud ./internal/daemon ./internal/doctor/... ./internal/lab/cmd/chaos/... ./internal/lab/cmd/bench/...
	RAFTVIP_NETNS=1 $(GO) test -count=1 -parallel 3 -timeout 40m ./internal/lab/e2e

# fuzz gives each target FUZZTIME. FuzzAPI runs a daemon, and needs root.
fuzz:
	@for pkg in $$($(GO) list ./...); do \
		targets=$$($(GO) test -list '^Fuzz' $$pkg) || exit 1; \
		for f in $$(echo "$$targets" | grep '^Fuzz' | grep -vx FuzzAPI); do \
			$(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x $$pkg || exit 1; \
		done; \
	done
	RAFTVIP_NETNS=1 $(GO) test -run '^$$' -fuzz '^FuzzAPI$$' -fuzztime $(FUZZTIME) -fuzzminimizetime 20x ./internal/daemon

# model checks the lease rules with spin.
model: setup
	internal/lab/model/check.sh

# sim runs 10 000 faults against real Raft in virtual time, and as many each against many groups
# and against short logs.
sim:
	RAFTVIP_SIM_FAULTS=$${RAFTVIP_SIM_FAULTS:-10000} $(GO) test -count=1 -v -run 'TestSimulation' -timeout 30m ./cluster/group

# sim-nodes runs whole nodes in virtual time, deterministically; ARGS are its flags, such as "-seed 7 -v".
sim-nodes:
	$(GO) run ./internal/lab/cmd/sim $(ARGS)

# kernels runs what depends on the kernel on Debian's kernels in QEMU; ARGS are its flags, such
# as "-kernels 6.1 -suites guard". See docs/evidence/kernels.md.
kernels: PACKAGES += qemu-system-arm
kernels: setup
	$(GO) run ./internal/lab/cmd/vmtest $(ARGS)

E2E = RAFTVIP_NETNS=1 $(GO) test ./internal/lab/e2e -v -timeout 0

# soak does random faults to two clusters for as long as SOAK says, such as 24h; needs root.
# RAFTVIP_SEED=N replays their order.
SOAK ?= 1h
soak: setup
	RAFTVIP_SOAK=$(SOAK) $(E2E) -count=1 -parallel 2 -run 'TestSoak$$'

# hostile has each attack of a stranger, a local user and a member last a minute; needs root.
ATTACK_SECONDS ?= 60
hostile: setup
	RAFTVIP_HOSTILE_SECONDS=$(ATTACK_SECONDS) $(E2E) -count=1 -run 'Test(Hostile|TugOfWar|OutOfDescriptors)$$'

# linearizable checks twenty histories of concurrent changes under faults; needs root.
HISTORIES ?= 20
linearizable: setup
	$(E2E) -count=$(HISTORIES) -run 'TestLinearizable$$'

# cloud-faults does 200 faults to a cluster in an imitated cloud; needs root.
cloud-faults: setup
	RAFTVIP_CLOUD_FAULTS=$${RAFTVIP_CLOUD_FAULTS:-200} $(E2E) -count=1 -timeout 2h -run 'TestCloudFaults$$'

# mutations shows that each checker finds a planted fault; needs root. ARGS name checkers.
mutations: setup
	$(GO) run ./internal/lab/cmd/mutate $(ARGS)

# year lives an operator's life with clusters of three and five nodes, drawn by seed; needs
# root. RAFTVIP_YEAR_SEED=N replays one.
year: setup
	RAFTVIP_NETNS=1 RAFTVIP_YEAR_STEPS=$${RAFTVIP_YEAR_STEPS:-200} RAFTVIP_YEAR_SEEDS=$${RAFTVIP_YEAR_SEEDS:-10} $(GO) test -count=1 -v -run 'TestYear$$' -timeout 24h ./internal/lab/e2e

# demo shows the main job in namespaces; KEEP=1 leaves the cluster up.
demo: PACKAGES = iproute2 nftables iputils-arping util-linux
demo: setup
	KEEP=$(KEEP) $(GO) run ./internal/lab/cmd/demo

# chaos runs the fault matrix against raftvip with each guard and against keepalived;
# ARGS are its flags, such as "-guards nft -trials 3".
chaos: setup
	$(GO) run ./internal/lab/cmd/chaos $(ARGS)

# bench measures beside keepalived in the same run and writes docs/bench/DATE-COMMIT.md
# and .json; ARGS are its flags, such as -quick. See docs/bench/README.md.
bench: setup
	$(GO) run ./internal/lab/cmd/bench $(ARGS)

# nightly is what takes too long for every change; ARGS are -quick, for a cut of each part, and
# the names of parts.
nightly: PACKAGES += $(NIGHTLY)
nightly: setup
	GO=$(GO) .ci/nightly $(ARGS)

clean:
	rm -rf bin
