package openapi

import (
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
)

// A call is a POST request of the control socket, with a value of each of its types.
type call struct {
	path, summary string
	in, out       any
}

// none is the body of a request without arguments: {}.
var none struct{}

var calls = []call{
	{api.PathStatus, "Everything that the node knows; it asks the leader who owns", none, api.Status{}},
	{api.PathHistory, "Who owned, when and why", none, []api.Move{}},
	{api.PathVIPs, "The virtual addresses", none, []api.VIP{}},
	{api.PathTransfer, "Move a group now; only an admin may give a reason", api.TransferRequest{}, api.TransferResult{}},
	{api.PathDrain, "Keep a node from owning, or let it own again", api.DrainRequest{}, api.Done{}},
	{api.PathConnections, "The connections that a node still drains", api.ConnectionsRequest{}, api.DrainProgress{}},
	{api.PathDrill, "Move a group away and back, and measure the gaps", api.DrillRequest{}, api.DrillResult{}},
	{api.PathDoctor, "Examine the members and the network", none, doctor.Report{}},
	{api.PathReload, "Read the configuration file again", api.ReloadRequest{}, api.ReloadResult{}},
	{api.PathHookRun, "Repeat the hooks of the node's current state", api.HookRunRequest{}, api.HookRunResult{}},
	{api.PathCheck, "List the problems of a configuration file", api.CheckRequest{}, api.Checked{}},
	{api.PathSet, "Change the cluster's settings", api.SetRequest{}, api.SetResult{}},
	{api.PathSettings, "List the settings, addresses and services with their sources", none, api.Settings{}},
	{api.PathTrack, "Track a systemd service, or stop tracking it", api.TrackRequest{}, api.Done{}},
	{api.PathAcceptClosed, "End the alarm about a port that is closed on purpose", api.AcceptClosedRequest{}, api.Done{}},
	{api.PathServiceStop, "What the stop of a tracked service waits for", api.ServiceStopRequest{}, api.ServiceStop{}},
	{api.PathVIPAdd, "Add a virtual address", api.VIPRequest{}, api.Done{}},
	{api.PathVIPDel, "Delete a virtual address", api.VIPRequest{}, api.Done{}},
	{api.PathRemove, "Remove a member", api.NodeRequest{}, api.Done{}},
	{api.PathPromote, "Make a member a voter", api.NodeRequest{}, api.Done{}},
	{api.PathLeave, "Leave the cluster and stop the daemon", api.LeaveRequest{}, api.Done{}},
	{api.PathPeers, "Say where the other members are now", api.PeersRequest{}, api.Done{}},
	{api.PathTokens, "The join tokens", none, []api.Token{}},
	{api.PathToken, "Make a join token", api.TokenRequest{}, api.Token{}},
	{api.PathRevoke, "Revoke a join token", api.TokenRevoke{}, api.Done{}},
	{api.PathTiebreak, "Test the tie-breaker of a pair from both nodes", struct{}{}, api.Tiebreak{}},
	{api.PathTiebreakLogin, "Prepare both nodes to log in to an ssh register", api.TiebreakLoginRequest{}, api.TiebreakLogins{}},
	{api.PathTiebreakSet, "Test another tie-breaker, and turn it on", api.TiebreakRequest{}, api.Tiebreak{}},
	{api.PathRotate, "Replace the cluster secret on all members", api.RotateRequest{}, api.Rotated{}},
	{api.PathBackup, "The cluster's state as a file", api.BackupRequest{}, api.Backup{}},
	{api.PathPlan, "What a recovery would do", none, api.RecoveryPlan{}},
	{api.PathRecover, "Begin the cluster anew after its majority is lost", api.RecoverRequest{}, api.Recovered{}},
	{api.PathAnnounceCheck, "Whether the announcers could have the addresses delivered here", none, []api.Announcer{}},
	{api.PathAnnouncePlan, "What the announcers would be asked", none, []api.AnnouncerPlan{}},
	{api.PathWitnessList, "On a shared witness: its clusters", none, api.WitnessStatus{}},
	{api.PathWitnessAdd, "On a shared witness: join a cluster", api.WitnessAdd{}, api.WitnessCluster{}},
	{api.PathWitnessRemove, "On a shared witness: leave a cluster", api.WitnessRemove{}, api.Done{}},
}

// A view is a GET request. out is a value of the answer's type, or of one item of a stream.
type view struct {
	path, summary string
	media         string
	out           any
	// group is where the request names a group: "path", "query", or "" for nowhere.
	group string
	// failures are further answers, by status.
	failures map[string]string
}

var views = []view{
	{path: api.PathStatus, summary: "Everything that the node knows without asking another", media: mediaJSON, out: api.Status{}},
	{path: api.PathHistory, summary: "Who owned, when and why", media: mediaJSON, out: []api.Move{}},
	{path: api.PathEvents, summary: "Server-sent events named owner: one for each group, then one for each change", media: "text/event-stream", out: api.OwnerEvent{},
		failures: map[string]string{"503": "Too many others watch."}},
	{path: api.PathLease, summary: "On the control socket only: a line for each renewal of this node's lease", media: "application/jsonl", out: api.Lease{}, group: "query",
		failures: map[string]string{"409": "The group does not exist, or has to be named."}},
	{path: "/metrics", summary: "Prometheus metrics", media: mediaText, out: ""},
	{path: "/healthz", summary: "Whether the daemon does its work", media: mediaText, out: "",
		failures: map[string]string{"503": "The daemon hangs."}},
	{path: "/readyz", summary: "Whether the node is in a cluster with a leader", media: mediaText, out: "",
		failures: map[string]string{"503": "The node is no member yet, or knows no leader."}},
	{path: "/owner/{group}", summary: "Whether this node owns the group", media: mediaText, out: "", group: "path",
		failures: map[string]string{"503": "This node does not own it.", "404": "The group does not exist."}},
}
