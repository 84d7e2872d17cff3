package main

// A mutation takes one rule out of the product.
type mutation struct {
	checker, rule string
	// old is replaced by new in the file.
	file, old, new string
	// command, the arguments of go after any NAME=VALUE for its environment, must fail with output
	// that matches finding. Its last argument may be in single quotes.
	command, finding string
}

const (
	unit         = "test -count=1 -vet=off -ldflags=-w "
	e2e          = unit + "./internal/lab/e2e -run "
	inSimulation = "run ./internal/lab/cmd/sim "
	simulate     = inSimulation + "-seed 1 -faults 60"
	inGuest      = "run ./internal/lab/cmd/vmtest -timeout 10m -kernels 5.10 -suites "

	// inVain begins the finding of a checker that has waited for its whole time.
	inVain = "wait for "

	// wallClock reads the same as boottime.Now until somebody sets the time.
	wallClock = `func() func() time.Duration {
		boot := time.Now().Add(-boottime.Now()).Round(0)
		return func() time.Duration { return time.Since(boot) }
	}()`

	applyCommand = "next, err := m.state.Load().Apply(c, entry.Index)"
	applyOwnWay  = `if c.Move != nil { c.Move.Reason += fmt.Sprintf(" %p", m) }; `
)

var mutations = []mutation{
	{
		"prober", "the kernel's deadline is the end of the lease",
		"internal/daemon/grouprunner/runner.go", "owner.NewSink(t.gates, s.kernel.Lateness(), s.Deadlines)", "owner.NewSink(t.gates, -5*time.Second, s.Deadlines)",
		e2e + "^TestKilledOwnerIsReplaced$ -count=3 -failfast", `P1 violated.*`,
	},
	{
		"sim-P1", "the kernel's deadline is the end of the lease",
		"internal/daemon/grouprunner/runner.go", "owner.NewSink(t.gates, s.kernel.Lateness(), s.Deadlines)", "owner.NewSink(t.gates, -100*time.Millisecond, s.Deadlines)",
		simulate, `P1 violated.*`,
	},
	{
		"sim-P1", "a carried lease ends before its node releases the voters",
		"cluster/group/fence.go", "f.endCarriedLocked()\n\tf.silenceLocked(term)", "f.silenceLocked(term)",
		unit + "./cluster/group -run ^TestSimulationOfRestartsInPlaceKeepsOneOwner$ -count=20 -failfast", `P1 violated.*`,
	},
	{
		"sim-P2", "a witness stands for election when it alone has the newest log",
		"cluster/group/steer.go", "t.steer.aheadAt.Store(int64(t.fence.now()))", "",
		inSimulation + "-seed 3 -faults 30 -only write", `P2: .*`,
	},
	{
		"sim-P3", "each group goes by the priorities of its own instances",
		"internal/daemon/grouprunner/report.go", "part = groupReport(whole, file, cluster, id)", "part = whole",
		simulate, `P3: .*`,
	},
	{
		"sim-P4", "a command has the same effect on every node",
		"cluster/group/fsm.go", applyCommand, applyOwnWay + applyCommand,
		simulate, `P4: .*`,
	},
	{
		"sim-P5", "a move is written into the history",
		"internal/daemon/grouprunner/runner.go", "s.write(t, state.Command{Move: s.entryFor(t, m)})", "",
		simulate, `P5: .*`,
	},
	{
		"sim-P7", "status does not count a voter whose test write fails",
		"internal/server/status/survival.go", `n.DiskFault == "" && `, "",
		inSimulation + "-seed 3 -faults 10 -only read-only", `P7: .*`,
	},
	{
		"replay", "the simulated network draws by the seed alone",
		"internal/lab/cmd/sim/world_test.go", "rand.NewPCG(*seed, 2)", "rand.NewPCG(*seed, uint64(os.Getpid()))",
		inSimulation + "-seed 1 -faults 3", `seed 1 is not deterministic`,
	},
	{
		"kernels", "raftvip knows its own addresses on a kernel without IFA_PROTO",
		"vip/batch_linux.go", "ownMarks.note(changes)", "",
		inGuest + "vip -run ^TestNetnsTakeAndRelease$", `\d addresses carry our mark`,
	},
	{
		"promises", "a move is written into the history",
		"internal/daemon/grouprunner/runner.go", "s.write(t, state.Command{Move: s.entryFor(t, m)})", "",
		inGuest + "promises -run ^TestPromisesHoldWithEveryGuard$/bpf-clsact/P5", `\S+ explains \d of \d moves`,
	},
	{
		"devices", "the kernel's deadline is the end of the lease",
		"internal/daemon/grouprunner/runner.go", "owner.NewSink(t.gates, s.kernel.Lateness(), s.Deadlines)", "owner.NewSink(t.gates, -5*time.Second, s.Deadlines)",
		inGuest + "devices -run ^TestFrozenOwnerIsSilentOnEveryDeviceKind$/vlan-on-bond/bpf", `P1 violated.*`,
	},
	{
		"clock", "a lease goes by a clock that cannot be set",
		"cluster/open.go", "Now: boottime.Now", "Now: " + wallClock,
		inGuest + "clock -run ^TestClockStepsDoNotDisturbOwnership$/-2h", `[\d.]+ was silent from \S+ for [\d.]+m?s`,
	},
	{
		"ledger", "the kernel answers until the lease is renewed",
		"internal/daemon/grouprunner/runner.go", "owner.NewSink(t.gates, s.kernel.Lateness(), s.Deadlines)", "owner.NewSink(t.gates, 800*time.Millisecond, s.Deadlines)",
		e2e + "^TestSoakOfRandomFaultsKeepsOneOwner$", `may cost .*? was silent`,
	},
	{
		"growth", "the goroutines of a request end with it",
		"internal/server/status/status.go", "asked.Go(func() { answers = ask() })", "asked.Go(func() { answers = ask() }); for range 20 { go func() { select {} }() }",
		e2e + "^TestSoakOfRandomFaultsKeepsOneOwner$", `goroutines grew.*`,
	},
	{
		// The nodes compare their states themselves, and would say so first. That comparison is taken out too.
		"soak-states", "a command has the same effect on every node, in each group",
		"cluster/group/fsm.go", "m.kept.Keep(entry.Index, m.state.Load())\n\t}()", `}(); if m.group != "" { ` + applyOwnWay + "}",
		e2e + "^TestSoakOfRandomFaultsKeepsOneOwner$", inVain + `the same states on all nodes.*P4: \S+`,
	},
	{
		"year", "an address that was acknowledged is there",
		"internal/server/commands/addresses.go", "ad.Node.Apply(ctx, state.Command{AddVIP:", "func(state.Command) error { return nil }(state.Command{AddVIP:",
		// The first step of this seed is "vip add".
		"RAFTVIP_YEAR_SEED=86 RAFTVIP_YEAR_PROBE_MS=20 " + e2e + "^TestRandomOperatorCommandsKeepTheClusterConsistent$", inVain + `all nodes to tell the same after vip add.*addresses are.*`,
	},
	{
		"linearizable", "a change is acknowledged only when it is committed",
		"internal/server/commands/addresses.go", "return api.Done{}, ad.Node.Apply(ctx, state.Command{DelVIP: &ip})",
		"go ad.Node.Apply(context.Background(), state.Command{DelVIP: &ip}); return api.Done{}, nil",
		e2e + "^TestConcurrentChangesAreLinearizable$ -count=5 -failfast", `not linearizable \(Illegal\)`,
	},
	{
		"same-bytes", "a command has the same effect on every node",
		"cluster/group/fsm.go", applyCommand, applyOwnWay + applyCommand,
		e2e + "^TestConcurrentChangesAreLinearizable$", `P4: .*`,
	},
	{
		"hostile", "strangers get few connections",
		"internal/daemon/reporting/page.go", "maxPageConns = 256", "maxPageConns = 1 << 20",
		e2e + "^TestClusterServesUnderHostileTraffic$/idle_at_the_page", `descriptors grew.*`,
	},
	{
		"hostile-memory", "headers are small",
		"internal/api/server.go", "maxHeader = 16 << 10", "maxHeader = 1 << 20",
		e2e + "^TestClusterServesUnderHostileTraffic$/held_headers_at_the_page", `resident MiB grew.*`,
	},
	{
		"hostile-log", "a refusal is logged once a minute",
		"internal/transport/port/port.go", "refusalQuiet = time.Minute", "refusalQuiet = 0",
		e2e + "^TestClusterServesUnderHostileTraffic$/^noise", `\d{3,} lines were logged`,
	},
	{
		"hostile-latency", "a change waits for nothing but its commit",
		"internal/server/commands/tokens.go", "if in.TTL <= 0 ||", "if in.Uses == 1 && in.TTL == time.Hour { time.Sleep(5100 * time.Millisecond) }; if in.TTL <= 0 ||",
		e2e + "^TestClusterServesUnderHostileTraffic$/^noise", `a change took [5-9]\.\d+s`,
	},
	{
		"hostile-silence", "the kernel answers until the lease is renewed",
		"internal/daemon/grouprunner/runner.go", "owner.NewSink(t.gates, s.kernel.Lateness(), s.Deadlines)", "owner.NewSink(t.gates, 1700*time.Millisecond, s.Deadlines)",
		e2e + "^TestClusterServesUnderHostileTraffic$/^noise", `[\d.]+ was silent from \S+ for [\d.]+m?s`,
	},
	{
		"tug-of-war", "an address that is removed again and again is announced once a second",
		"vip/contest.go", "contestAnnounce = time.Second", "contestAnnounce = 0",
		e2e + "^TestRepeatedAddressRemovalMovesTheGroup$", `\d\d+ announcements in \S+`,
	},
	{
		"descriptors", "a check that cannot be started for lack of descriptors has not failed",
		"internal/sys/syserr/syserr.go", "syscall.EMFILE, ", "",
		e2e + "^TestOwnerWithoutFileDescriptorsKeepsOwning$", `moves: \S+|the owner is "\w*"`,
	},
	{
		"fuzz", "a node's address has no control characters",
		"cluster/admission.go", "state.CheckAddress(req.Address)", "error(nil)",
		unit + "./cluster -run ^FuzzJoin$", `accepted: \S+`,
	},
	{
		"fuzz-api", "a request that is refused changes nothing",
		"internal/server/commands/addresses.go", "return api.Done{}, ad.Node.Apply(ctx, state.Command{DelVIP: &ip})",
		`ad.Node.Apply(ctx, state.Command{DelVIP: &ip}); return api.Done{}, state.Refuse(state.CodeNotFound, "", "no")`,
		"test -count=5 -failfast -vet=off -ldflags=-w ./internal/daemon -run ^FuzzAPI$", `\S+ refuses .* and changes`,
	},
	{
		"rest", "the third vote rests for a whole promise before it returns",
		"internal/pair/loop.go", "l.rest.complete(now, seen.promise)", "l.rest.complete(now, 0)",
		unit + "./internal/pair -run ^TestVoteRestsBeforeItIsReturned$", `the vote rests: .*`,
	},
	{
		"stand-in", "a stand-in marks its replies, so that they give its peer no lease",
		"cluster/group/receive.go", "r.Response = markStandIn(resp)", "r.Response = resp",
		unit + "./cluster/group -run ^TestStandInPromisesNothing$", `an acknowledgement is not marked`,
	},
	{
		"lan-lease", "a lease from the LAN counts from the question to the gateway",
		"cluster/group/fence_pair.go", "min(asked, now) + f.length", "now + f.length",
		unit + "./cluster/group -run ^TestLANKeepsOnlyARunningLease$", `a lease of \S+ does not count from the question`,
	},
	{
		"sim-pair", "one of two owners yields when the LAN shows the other",
		"internal/pair/lan/rules.go", "actions{state: serving, yield: c.yields(in)}", "actions{state: serving}",
		// Every third seed starts under lan, and not each of those shows the fault.
		inSimulation + "-pair -seed 1 -seeds 24 -faults 60", `P1 violated.*`,
	},
	{
		"sim-P8", "a node whose peer is gone needs no gateway",
		"internal/pair/lan/carrier.go", "noArbiter || peerStops || bothMissGateway || c.peerGone", "noArbiter || (peerStops || bothMissGateway) && false",
		inSimulation + "-vrrp -shrink=false -to 300", `unserved, .*`,
	},
	{
		"sim-routed", "advertisements also go through the gateway",
		"internal/pair/lan/wire.go", "g.mac == nil || !src.IsValid()", "g.mac != nil || !src.IsValid() || g.mac == nil",
		// As a first event, the fault would be judged by the manual's table instead.
		inSimulation + "-vrrp -shrink=false -sequence 'one LAN: the tie-breaker is tested; the ports are isolated'", `two owners, .*`,
	},
	{
		"sim-moves", "a gateway counts as silent only if both nodes have found it so",
		"internal/pair/lan/carrier.go", "c.notes.missesGateway && c.notes.peerMissesGateway", "true",
		inSimulation + "-vrrp -shrink=false -to 20", `not as in the manual, .* moves if .*`,
	},
	{
		"sim-stays", "an owner keeps its lease when its standby dies",
		"internal/pair/lan/loop.go", "case do.keep && from != 0:", "case do.keep && from != 0 && g.view.OnLAN:",
		inSimulation + "-vrrp -shrink=false -from 18 -to 22", `not as in the manual, .* stays if .*`,
	},
	{
		"sim-hung-disk", "a hand-over does not wait for a write that hangs",
		"cluster/group/transfer.go", "flushWithin(g.trans.promise())", "flushWithin(never)",
		inSimulation + "-seed 3 -faults 8 -only disk,", `P2: .*`,
	},
	{
		"sim-full-disk", "a log has room beyond its end",
		"cluster/store/room.go", "if has >= want {", "if true {",
		inSimulation + "-seed 3 -faults 8 -only full", `P[2-7]: .*`,
	},
	{
		"datagram", "a datagram is accepted only once",
		"internal/transport/port/internal/datagram/datagram.go", "counter <= d.counter", "counter < d.counter",
		unit + "./internal/transport/port/internal/datagram -run ^TestOnlyNewAuthenticDatagramsArrive$", `replayed: received .*`,
	},
	{
		"draining", "the kernel is given the deadline of draining",
		"internal/connections/relays.go", "r.peer, g.out.until[ip]", "r.peer, g.out.until[ip]+time.Hour",
		unit + "./internal/connections -run ^TestDrainEndsBeforeTheKernelsDeadline$", `deadline: \S+, want \S+`,
	},
	{
		"draining-guard", "the kernel drops a connection without a lease after the deadline of draining",
		"vip/guard/drain_program.go", `g.ifPast(entryFinishUntil, "drop")`, `g.ifPast(entryRelayUntil, "drop")`,
		unit + "./vip/guard -run ^TestDrainVerdicts$", `no lease after the deadline.*`,
	},
}
