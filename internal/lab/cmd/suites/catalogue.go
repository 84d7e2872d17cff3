package main

import (
	"cmp"
	"os"
	"slices"
	"strings"
)

// This file lists all suites. internal/lab/README.md says what each one checks, and why the gate has it.

const (
	nightlyTest = "RAFTVIP_NETNS=1 go test -count=1 -tags nightly -timeout 30m "
	// e2e needs its pattern next.
	e2e = nightlyTest + "./internal/lab/e2e -v -run "

	cloudDriver, cloudFakes = "cmd/raftvip-cloud", "internal/testutil/cloudfake"
	providers               = cloudDriver + "/internal/cloud/"
)

// catalogue returns all parts in their order. seed chooses the random cases.
func catalogue(seed string) []part {
	return slices.Concat(
		[]part{
			{name: "ci", command: ".ci/run", lane: alone, gateOnly: true},
			{name: "vuln", command: "make vuln"},
		},
		operations(seed), deployments(), drivers(), faults(), simulations(seed),
		[]part{
			{name: "test-full", command: "make test-full"},
			{name: "race", command: "make test-race", full: "FULL=1"},
			{name: "mutations", command: "make mutations", quick: `ARGS="prober rest stand-in lan-lease datagram draining draining-guard"`},
			{name: "bench", command: "make bench", full: `ARGS="-out bin/bench"`, quick: `ARGS="-out bin/bench -quick"`},
			{name: "fuzz", command: "make fuzz", full: "FUZZTIME=1m", quick: "FUZZTIME=1000x"},
		},
	)
}

// operations are an operator's work on real daemons.
func operations(seed string) []part {
	const (
		migrations = "'TestMigrationCase(InPlaceOf(OrdinaryFiles|Roles|AKilledCommand|APowerLoss)|OfADatabasePair|OfTheREADME)$'"
		sites      = nightlyTest + "./internal/lab/e2e -v -timeout 150m -parallel 2 -run"
		alarms     = "'TestNoFalseAlarm|TestPausedMachineIsNo|TestIdleCostOfATracked|TestCostOfAWaiting'"
	)
	days := cmp.Or(os.Getenv("RAFTVIP_DAY_SEEDS"), seed+strings.Join(strings.Split("0123456789", ""), " "+seed))
	return []part{
		{name: "restart", command: e2e + "TestRestartCase -parallel 2", gate: "-skip 'Fifty|Beside110'", lane: realTime},
		{name: "migration/cases", command: e2e, lane: realTime,
			full: "TestMigrationCase -parallel 2 -timeout 60m", quick: "TestMigrationCase -parallel 2 -timeout 60m", gate: migrations + " -parallel 2"},
		{name: "migration/slips", command: e2e, full: "TestMigrationSlips -parallel 4", quick: "TestMigrationSlips/3_by_multicast/^no_ -parallel 4"},
		{name: "debian13", command: "make test-debian13", gate: "DEBIAN13='MigrationInPlaceUnderRealClients|MigrationCaseInPlaceOfAKilledUndo'", lane: realTime},
		{name: "recipes", command: "make recipes", lane: realTime,
			full: "RAFTVIP_DAY_SEEDS='" + days + "'", quick: "EVENTS=power", gate: "RECIPE=OrdinaryDay RAFTVIP_DAY_SEEDS='0 1 8'"},
		{name: "hosted/sites", command: e2e + "TestHosted -parallel 5", covers: []string{"internal/pair/routed"}},
		{name: "hosted/slow", command: e2e + "TestSlowProvider -parallel 14", gate: "-skip TestSlowProvider/75", lane: realTime},
		{name: "upgrade-history", command: e2e + "'TestUpgraded(Survivor|Pair|Voters)'", lane: realTime},
		{name: "maintenance/haproxy", command: e2e + "TestMaintenance -parallel 2", covers: []string{"internal/service/reload.go", "internal/service/proxyfile.go"}},
		{name: "maintenance/busy", command: e2e + "TestBusyBalancer"},
		{name: "maintenance/nginx", command: e2e + "'TestAddressFollowsNginx|TestKernelReportsOnlyCrashes'", covers: []string{"internal/service/reload.go"}},
		{name: "guides", command: e2e + `"$(cat .ci/long-guides)"`},
		{name: "first-hour", command: e2e + "TestFirstHourCase -parallel 2"},
		{name: "habits", command: e2e + "TestLongHabit -parallel 2"},
		{name: "sites/drawn", command: "RAFTVIP_SEED=" + seed + " " + sites, full: "TestSitesFailOver", quick: "TestSitesOfPastOutages"},
		{name: "sites/fixed", command: sites, full: "TestSitesOfARelease", quick: "TestSitesOfPastOutages"},
		{name: "false-alarms", command: "RAFTVIP_CALM=5m " + e2e, full: alarms, quick: "TestPausedMachineIsNo"},
		{name: "pair-limits", command: e2e + "'TestPairNoticesABlockedPortOn|TestLoneNodeServes|TestDoctorNamesAGateway|TestFaultBesideKeepalived|TestAutoTimeoutTells' -parallel 2"},
		{name: "cards", command: e2e + "TestCards -parallel 2", covers: []string{"internal/network/cards"}},
		{name: "connections", command: "make connections"},
		{name: "year", command: "make year", quick: "RAFTVIP_YEAR_STEPS=20 RAFTVIP_YEAR_SEEDS=1"},
	}
}

// deployments are the ways to install raftvip.
func deployments() []part {
	const witness = "RAFTVIP_WITNESS_HEARTBEAT=3s " + nightlyTest + "./internal/witness -v -run TestScaleToManyIdlePairs"
	const few = "RAFTVIP_WITNESS_SCALE=10 " + witness
	return []part{
		{name: "packages/install", command: "make test-packages", lane: realTime},
		{name: "packages/lint", command: "make lint-packages", covers: []string{"deploy/package"}},
		{name: "packages/reproducible", command: "make reproducible", covers: []string{"deploy/package/package.mk"}},
		{name: "ansible", command: e2e + "TestAnsible", covers: []string{"deploy/ansible"}},
		{name: "cloud-init", command: e2e + "TestCloudInit", covers: []string{"deploy/cloud-init"}},
		{name: "docker", command: "make bin/containers && " + e2e + "TestEngineCompose", covers: []string{"deploy/compose"}},
		{name: "kubeadm", command: "make bin/containers && " + e2e + "TestEngineKubeadm", covers: []string{"deploy/kubernetes"}},
		{name: "witness-scale", full: "RAFTVIP_WITNESS_SCALE=100 " + witness, quick: few, gate: few, covers: []string{"internal/witness"}},
	}
}

// drivers are the clouds, BGP and the registers.
func drivers() []part {
	const day = e2e + "TestOrdinaryDayInTheCloud"
	const bgp = nightlyTest + "./cmd/raftvip-bgp/internal/bgp -v -run "
	return []part{
		{name: "cloud/cases", command: e2e + "TestCloudCase -parallel 2", covers: []string{cloudDriver, "internal/pair/cloud"}},
		{name: "cloud/day", full: day, quick: "RAFTVIP_DAY_SEEDS=0 " + day},
		{name: "cloud/faults", command: "make cloud-faults", quick: "RAFTVIP_CLOUD_FAULTS=10", gate: "RAFTVIP_CLOUD_FAULTS=10", covers: []string{cloudDriver}},
		{name: "cloud/sim", command: "RAFTVIP_CLOUD_SEEDS=100 " + nightlyTest + "./internal/daemon/tiebreak -v -run", covers: []string{"internal/pair/cloud"},
			full: "TestCloudPairSettles", quick: "TestCloudPairSettles/^2$", gate: "TestCloudPairSettles"},
		{name: "cloud-fakes/aws-client", command: nightlyTest + "./" + cloudFakes + " -run TestAWS", covers: []string{cloudFakes + "/aws.go"}},
		{name: "cloud-fakes/sdks", command: "go test -C " + cloudFakes + "/sdk -count=1 ./...", covers: []string{cloudFakes}},
		{name: "cloud-fakes/fields", command: nightlyTest + "./" + cloudDriver + " -run TestRequestFieldsMatchTheProvidersSDKs", covers: []string{cloudDriver}},
		{name: "moto", command: "make bin/moto && PATH=$PATH:$PWD/bin/moto/bin " + e2e + "TestMoto", covers: []string{providers + "aws"}},
		{name: "neutron", command: nightlyTest + "./" + providers + "openstack -run TestNeutronServerAcceptsTheDriversRequests", covers: []string{providers + "openstack"}},
		{name: "ovn", command: e2e + "TestOVN"},
		{name: "bgp/racks", command: bgp + "TestRacksWithdrawADeadOwnersRoute", covers: []string{"cmd/raftvip-bgp"}},
		{name: "bgp/exabgp", command: bgp + "TestExaBGPUnderstandsOurRoutes", covers: []string{"cmd/raftvip-bgp"}},
		{name: "s3-overwrites", command: e2e + "TestPairNoticesAnS3ServerThatBeginsToOverwrite", covers: []string{"internal/register/bucket"}},
	}
}

// faults are done to real daemons and kernels.
func faults() []part {
	chaos := func(name, flags string, in lane) part {
		return part{name: "chaos/" + name, command: "make chaos", lane: in,
			full: "ARGS='" + flags + "'", quick: "ARGS='" + flags + " -quick'", gate: "ARGS='" + flags + " -trials 1 -keepalived=false'"}
	}
	voters := chaos("voters", "-udp open", realTime)
	voters.gate = "ARGS='-udp open -guards bpf-tcx -trials 1 -keepalived=false'"
	const netem = "-kernels 6.12 -suites netem"
	return []part{
		voters,
		chaos("pair", "-pair owner,lan,register", realTime),
		chaos("udp-blocked", "-udp blocked -guards bpf-tcx -keepalived=false", onChange),
		chaos("udp-one-way", "-udp one-way -guards bpf-tcx -keepalived=false", onChange),
		chaos("groups", "-groups 16 -guards bpf-tcx,nft -interval 5ms -keepalived=false", onChange),
		{name: "kernels/oldest", command: "make kernels ARGS='-kernels 5.10 -suites guard,vip,promises'", lane: virtualTime, gateOnly: true},
		{name: "kernels/all", command: "make kernels", quick: "ARGS='-kernels 6.1 -suites guard,vip'", gate: "ARGS='-suites guard'", covers: []string{"vip/guard"}},
		{name: "kernels/netem", command: "make kernels", full: "ARGS='" + netem + "'", quick: "ARGS='" + netem + " -run TestNetemMeasuresABadNetwork/1s'"},
		{name: "disks", covers: []string{"cluster/store"},
			command: nightlyTest + "-v -run 'TestExt4|TestXFS|TestFlippedBit' ./internal/lab/e2e ./internal/cli/migrate ./cluster/store ./internal/daemon ./internal/witness"},
		{name: "soak", command: "make soak", quick: "SOAK=1m"},
		{name: "hostile", command: "make hostile", quick: "ATTACK_SECONDS=2"},
		{name: "linearizable", command: "make linearizable", quick: "HISTORIES=1"},
	}
}

// simulations run in virtual time, or check that such runs are true to real ones.
func simulations(seed string) []part {
	nodes := func(name, flags, full, quick, gate string) part {
		size := func(seeds string) string { return "ARGS='" + flags + " " + seeds + "'" }
		return part{name: "sim/" + name, command: "make sim-nodes", full: size(full), quick: size(quick), gate: size("-seed 1 " + gate), lane: virtualTime}
	}
	return []part{
		{name: "model", command: "make model", lane: virtualTime},
		{name: "sim/lease", command: "make sim", lane: virtualTime,
			full: "RAFTVIP_SEED=" + cmp.Or(os.Getenv("RAFTVIP_SEED"), seed+"00"), quick: "RAFTVIP_SIM_FAULTS=500", gate: "RAFTVIP_SIM_FAULTS=2000"},
		nodes("nodes", "-faults 100", "-seeds 1000", "-seeds 4", "-seeds 12"),
		nodes("pairs", "-pair -faults 60", "-seeds 300", "-seeds 3", "-seeds 45 -also 1443815054"),
		nodes("routed", "-pair -routed -faults 60", "-seeds 100", "-seeds 1", "-seeds 15"),
		{name: "sim/vrrp", command: "make sim-vrrp", quick: "ARGS='-every 40'", gate: "ARGS='-every 20'", lane: virtualTime},
		{name: "sim/replay", command: e2e + "TestSimulatedPairsBehaveAsRealOnes"},
		{name: "trials/operations", command: nightlyTest + "./internal/daemon -v -run TestTrials", full: "-trials 100", quick: "-trials 1"},
		{name: "trials/heap", command: nightlyTest + "./internal/daemon -v -run TestHeapOfAPairLevelsOff"},
	}
}
