package verdict

import (
	"cmp"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
)

// A Kind says what one kind of problem means to every view of the status.
type Kind struct {
	code     string
	severity api.Severity
	exit     int       // the exit code of raftvip status
	fix      hint.Hint // NODE stands for the problem's node
	causes   []*Kind
	// Check is the check of raftvip doctor that reports the problem, or "" for "health".
	Check string
	// Fails makes doctor fail, as every outage does.
	Fails bool
}

const (
	outage   = api.Severity(api.Outage)
	unknown  = api.Severity(api.Unknown)
	degraded = api.Severity(api.Degraded)
	warning  = api.Warning

	restartDaemon = "systemctl restart raftvip"
)

var (
	noFix           hint.Hint
	checkAnnouncer  = hint.Plain("fix the cause, then run raftvip announce check on NODE")
	admitRealServer = hint.Plain(`if NODE is a real server, write "direct_routing" and the address in its raft block and reload; ` +
		"otherwise look for a stale ARP entry, and run raftvip doctor")
	testFromClient = hint.Plain("test it from a client; a cloud needs raftvip set --cloud PROVIDER, or the address allowed on the port of NODE (docs/cloud/README.md)").
			Run("if clients do reach it, run", "raftvip set --knock off")
	awaitProvider  = hint.Run("if this lasts, see", "raftvip announce status")
	leaveSecond    = hint.Plain("on each node of the cluster that lists fewer nodes, run raftvip reset --force (in a container, delete its data), write all nodes in peers, and start raftvip")
	settleFile     = hint.Plain("run raftvip reload --force --dry-run on NODE, and repeat it without --dry-run if all changes are right; otherwise correct that file, and run raftvip reload there")
	rerunHook      = hint.Plain(`correct what "journalctl -u raftvip" shows on NODE`).Run("to repeat its hooks, run there", "raftvip hook run")
	removeConflict = hint.Plain("find that machine and remove the address from it")
)

// The kinds of problems, worst first. A new problem needs a row here and in docs/problems.md.
// A kind is exported only if another package asks for it.
var (
	noOwner             = kind("no-owner", outage, 5, noFix).fails("owner")
	noneEligible        = kind("none-eligible", outage, 6, hint.Plain("see why in the list of nodes of raftvip status")).fails("owner")
	ownerUnreplaced     = kind("owner-unreplaced", outage, 6, noFix).fails("owner")
	secondCluster       = kind("second-cluster", outage, 7, leaveSecond).fails("identity")
	twoOwners           = kind("two-owners", outage, 7, noFix).fails("address")
	strayCopy           = kind("stray-copy", outage, 7, noFix, twoOwners).fails("address")
	addressConflict     = kind("address-conflict", outage, 7, removeConflict).fails("address")
	addressDown         = kind("address-down", outage, 8, noFix).fails("address")
	deliveredElsewhere  = kind("delivered-elsewhere", outage, 8, checkAnnouncer).fails("address")
	moveUnfinished      = kind("move-unfinished", outage, 0, awaitProvider, addressDown, deliveredElsewhere)
	vrrpAddressDown     = kind("vrrp-address-down", outage, 8, hint.Plain("see the log of NODE"))
	ownerUnselected     = kind("owner-unselected", outage, 8, noFix, addressDown)
	ownerServiceDown    = kind("owner-service-down", outage, 0, noFix)
	ownerPortTranslated = kind("owner-port-translated", outage, 0, noFix, ownerServiceDown)
	ownerPortClosed     = kind("owner-port-closed", outage, 0, noFix, addressDown, deliveredElsewhere, ownerServiceDown)

	NoIdentity   = kind("no-identity", unknown, 4, hint.Plain("create a cluster with raftvip init --now, or paste the line that raftvip token create prints on a member"))
	noCluster    = kind("no-cluster", unknown, 4, noFix, NoIdentity)
	joining      = kind("joining", unknown, 0, noFix)
	ownerUnknown = kind("owner-unknown", unknown, 6, hint.Plain("run raftvip status on another node"), ownerUnreplaced).fails("owner")
	noVRRPMaster = kind("no-vrrp-master", unknown, 0, noFix)

	keepalivedBeside   = kind("keepalived-beside", degraded, 0, hint.Plain(`repeat the "raftvip migrate" command that was interrupted on this machine, with its flags`))
	identityConflict   = kind("identity-conflict", degraded, 1, noFix).fails("identity")
	leftOut            = kind("left-out", degraded, 1, noFix).fails("identity")
	stateDiverged      = kind("state-diverged", degraded, 1, noFix).fails("identity")
	arpIgnored         = kind("arp-ignored", degraded, 0, noFix).fails("address")
	addressUnanswered  = kind("address-unanswered", degraded, 0, testFromClient).fails("address")
	moveUnconfirmed    = kind("move-unconfirmed", degraded, 0, awaitProvider, addressDown, deliveredElsewhere)
	diskFault          = kind("disk-fault", degraded, 0, hint.Plain("free space on that disk, or repair it"))
	diskFull           = kind("disk-full", degraded, 0, hint.Plain("free space on the file system of its data directory"))
	ownAddressLost     = kind("own-address-lost", degraded, 0, hint.Plain("repair the network configuration of NODE; if the loss is intended, restart raftvip there"))
	lvsNotRunning      = kind("lvs-not-running", degraded, 0, noFix)
	keepalivedRuns     = kind("keepalived-runs", degraded, 0, hint.Plain("if keepalived has no other work, stop and disable it; otherwise give it a file of its own without those vrrp_instance blocks, because raftvip may read the present file; if those blocks have hooks, keepalived runs them as it stops, so run raftvip hook run right afterwards"))
	vrrpNoOwner        = kind("vrrp-peer-no-owner", degraded, 5, noFix).fails("owner")
	vrrpOwnerUnknown   = kind("vrrp-peer-owner-unknown", degraded, 6, noFix).fails("owner")
	notRemoved         = kind("not-removed", degraded, 7, hint.Plain("only the guard keeps them silent; see the log of NODE, or take the interface down")).fails("address")
	duplicateNodeIP    = kind("duplicate-node-ip", degraded, 7, hint.Plain("if one machine is a clone of the other, stop the clone and see raftvip node move-here; otherwise give one of them another address")).fails("address")
	announcerFails     = kind("announcer-fails", degraded, 0, checkAnnouncer).fails("address")
	vrrpOnlyFault      = kind("vrrp-only-fault", degraded, 8, noFix)
	vrrpFault          = kind("vrrp-fault", degraded, 0, noFix)
	serviceDown        = kind("service-down", degraded, 0, noFix)
	vrrpPeerUnselected = kind("vrrp-peer-unselected", degraded, 0, hint.Plain("find out which machine has the role, because that router may be a replica"), serviceDown)
	serviceFull        = kind("service-full", degraded, 0, noFix)
	portTranslated     = kind("port-translated", degraded, 0, noFix, serviceDown)
	portClosed         = kind("port-closed", degraded, 0, noFix, serviceDown)
	checkFails         = kind("check-fails", degraded, 0, noFix)
	masterHookFailed   = kind("notify-master-failed", degraded, 0, rerunHook)
	masterHookPending  = kind("notify-master-pending", degraded, 0, hint.Plain("if it starts the service, clients wait").Run("to see the hooks, run on each node", "raftvip status --verbose"), masterHookFailed)
	FileLacks          = kind("file-lacks-instance", degraded, 0, noFix).warns("config")
	tiebreakUnready    = kind("tiebreak-not-ready", degraded, 0, noFix).warns("tiebreak")
	startupDelay       = kind("startup-delay", degraded, 0, hint.Plain("wait until that delay has ended before you stop another machine"), noVRRPMaster)
	noServiceFailover  = kind("no-service-failover", degraded, 0, hint.Plain("reconnect the daemons, and see raftvip doctor").Risk("only if the service of NODE fails meanwhile, run on NODE", "systemctl stop raftvip")).warns("tiebreak")
	noQuorum           = kind("no-quorum", degraded, 4, noFix)
	noLeader           = kind("no-leader", degraded, 4, noFix, NoIdentity, noCluster, noQuorum)
	lastMajority       = kind("last-majority", degraded, 0, noFix)
	voterSilent        = kind("voter-silent", degraded, 0, noFix)
	votersMissing      = kind("voters-missing", degraded, 0, noFix, lastMajority, voterSilent)
	oneVoter           = kind("one-voter", degraded, 0, hint.Run("to add a second node, run", "raftvip token create"))
	twoVoters          = kind("two-voters", degraded, 0, hint.Plain("see raftvip tiebreak show"))
	noStandby          = kind("no-standby", degraded, 0, noFix)
	noReserve          = kind("no-reserve", degraded, 0, noFix, noOwner, noneEligible, noStandby, serviceDown, ownerServiceDown, portClosed, ownerPortClosed)
	differentLANs      = kind("different-lans", degraded, 0, noFix).warns("heartbeat")
	NotAtAdvertised    = kind("not-at-advertised", degraded, 0, noFix).warns("heartbeat")
	guardOff           = kind("guard-off", degraded, 0, hint.Plain(`remove "guard off" from the file of NODE, and restart its daemon`))
	configNotInForce   = kind("config-not-in-force", degraded, 0, hint.Plain("fix the cause, then run raftvip reload on NODE"))
	onlyInFile         = kind("address-only-in-file", degraded, 0, settleFile, configNotInForce).warns("config")
	certInvalid        = kind("certificate-invalid", degraded, 0, hint.Plain("replace it, then run raftvip reload on NODE; restart no daemon before that"))

	portUnanswered      = kind("port-unanswered", warning, 0, noFix).warns("port")
	ServiceMisbound     = kind("service-misbound", warning, 0, noFix).warns("service")
	noDefaultRoute      = kind("no-default-route", warning, 0, noFix, ownAddressLost).warns("interface")
	CardLayout          = kind("card-layout", warning, 0, noFix).warns("heartbeat")
	packetLoss          = kind("packet-loss", warning, 0, hint.Plain("check the cables, switch ports and load of both nodes").Run("to see their errors, run on both", "ip -s link")).warns("heartbeat")
	logOutputLost       = kind("log-output-lost", warning, 0, hint.Plain("start journald if it is stopped; if the log goes to a pipe, restart the daemon"))
	failbackWaits       = kind("failback-waits", warning, 0, hint.Plain("wait if the hook copies data; if it never ends, set hook_timeout in the raft block, or use raftvip transfer"))
	MoveLoop            = kind("move-loop", warning, 0, hint.Plain("look for a check or a hook that fails only on the owner; see raftvip history"))
	pastOverlap         = kind("past-two-owners", warning, 0, hint.Plain("look for a pause of either machine or a split of the LAN at that time; see raftvip history"), twoOwners, strayCopy).fails("address")
	pastConflict        = kind("past-conflict", warning, 0, removeConflict).fails("address")
	tiebreakWarning     = kind("tiebreak-warning", warning, 0, noFix).warns("tiebreak")
	logFault            = kind("log-fault", warning, 0, noFix, identityConflict, leftOut, diskFault)
	memberSilent        = kind("member-silent", warning, 0, noFix)
	peerUnreachable     = kind("peer-unreachable", warning, 0, hint.Plain("run raftvip doctor"))
	absentFromGroup     = kind("absent-from-group", warning, 0, hint.Plain("see the log of NODE"))
	groupLacksVoters    = kind("group-lacks-voters", warning, 0, noFix)
	slowDisk            = kind("slow-disk", warning, 0, hint.Plain("put its data directory on a faster disk"))
	groupMovePending    = kind("group-move-pending", warning, 0, noFix)
	announcerUnready    = kind("announcer-not-ready", warning, 0, checkAnnouncer).warns("address")
	announcerWarning    = kind("announcer-warning", warning, 0, checkAnnouncer).warns("address")
	bindAtBoot          = kind("bind-at-boot", warning, 0, noFix)
	foreignCopy         = kind("foreign-copy", warning, 0, noFix, strayCopy).warns("address")
	cannotAdd           = kind("cannot-add", warning, 0, noFix, addressDown, strayCopy, announcerUnready)
	addressProblem      = kind("address-problem", warning, 0, noFix, strayCopy, foreignCopy)
	placement           = kind("placement", warning, 0, noFix)
	addressUnverified   = kind("address-unverified", warning, 0, testFromClient).warns("address")
	routeFailed         = kind("route-failed", warning, 0, noFix)
	weakCheck           = kind("weak-check", warning, 0, noFix).warns("config")
	serviceWrapper      = kind("service-wrapper", warning, 0, noFix)
	allSelected         = kind("all-selected", warning, 0, hint.Plain("if only one node may have that role, repair the application now; otherwise remove selects_owner"))
	standbyDrops        = kind("standby-drops", warning, 0, admitRealServer, deliveredElsewhere, noOwner, noneEligible, noCluster, ownerUnknown)
	checkStale          = kind("check-stale", warning, 0, noFix)
	removalPending      = kind("removal-pending", warning, 0, noFix).warns("config")
	configDrift         = kind("config-drift", warning, 0, hint.Plain("run raftvip status on NODE to list them"), removalPending)
	oppositeOwners      = kind("opposite-owners", warning, 0, noFix)
	clockRefused        = kind("clock-refused", warning, 0, noFix)
	clockOffset         = kind("clock-offset", warning, 0, hint.Plain("synchronise it with NTP, because tokens and the history need the right time (ownership does not)"))
	lostNodeBack        = kind("lost-node-back", warning, 0, hint.Risk("to let NODE join again, run raftvip reset there; then run here", "raftvip token create --replace NODE"))
	olderVersion        = kind("older-version", warning, 0, noFix)
	rotationPending     = kind("rotation-pending", warning, 0, noFix)
	secretFileStale     = kind("secret-file-stale", warning, 0, noFix)
	certExpiring        = kind("certificate-expiring", warning, 0, hint.Plain("renew it, then run raftvip reload on NODE"))
	vrrpBackupUnknown   = kind("vrrp-backup-unknown", warning, 0, hint.Plain("monitor the VRRP peer on its own machine"))
	vrrpStaysBackup     = kind("vrrp-stays-backup", warning, 0, noFix)
	migrationUnfinished = kind("migration-unfinished", warning, 0, hint.Plain("to print the line for the next machine, run: raftvip migrate; if no machine runs keepalived any more, add --finish"))
	vrrpMismatch        = kind("vrrp-mismatch", warning, 0, noFix)
	vrrpOnly            = kind("vrrp-only", warning, 0, noFix)
	serviceReloadFailed = kind("service-reload-failed", warning, 0, noFix)
	hookFailed          = kind("hook-failed", warning, 0, rerunHook)
	hookNeverRuns       = kind("hook-never-runs", warning, 0, hint.Plain("add an address with raftvip vip add; or, if the hook moves the address, give the instance another name in each node's file, and reload"))
	masterHookSlow      = kind("notify-master-slow", warning, 0, noFix, masterHookFailed)
	hookRunsLong        = kind("hook-runs-long", warning, 0, hint.Plain("later hooks and preemption wait for it; if it hangs, end its process and set hook_timeout"))
	guardWarning        = kind("guard-warning", warning, 0, noFix, guardOff)
)

// codes lists the codes of the kinds in the order of the table.
var (
	codes []string
	kinds = make(map[string]*Kind)
)

// kind adds a row to the table. A problem is dropped if one of causes, which are earlier rows, is
// reported for the same subject.
func kind(code string, severity api.Severity, exit int, fix hint.Hint, causes ...*Kind) *Kind {
	codes, kinds[code] = append(codes, code), &Kind{code: code, severity: severity, exit: exit, fix: fix, causes: causes}
	return kinds[code]
}

// Code returns the code that scripts and metrics know.
func (k *Kind) Code() string { return k.code }

func (k *Kind) fixFor(node string) hint.Hint { return k.fix.Replace("NODE", node) }

func (k *Kind) warns(check string) *Kind { k.Check = check; return k }
func (k *Kind) fails(check string) *Kind { k.Check, k.Fails = check, true; return k }

// In reports whether a list has a problem of this kind.
func (k *Kind) In(problems []api.Problem) bool {
	return slices.ContainsFunc(problems, func(p api.Problem) bool { return p.Code == k.code })
}

// Codes returns the codes of all kinds.
func Codes() []string { return slices.Clone(codes) }

// KindOf returns the kind of a problem, or the zero Kind if a newer daemon reported it.
func KindOf(p api.Problem) Kind { return *cmp.Or(kinds[p.Code], new(Kind)) }
