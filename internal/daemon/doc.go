// Package daemon builds the parts of raftvip, runs them as tasks, and reloads the configuration.
//
// It makes no decision itself. Authority flows one way: from acknowledged heartbeats to the lease
// (cluster/group), to ownership (internal/owner), to addresses and announcements (vip). Checks and
// health reports flow the other way, and can only start a hand-over.
package daemon
