// Package server assembles the daemon's API, and has its routes: the requests of operators on the control socket, and
// those of other members on the node port. The work is done by its parts, which never import this package:
//
//   - status gathers the facts, and cannot change the cluster;
//   - commands changes the cluster;
//   - diagnose is the daemon's side of doctor;
//   - forward takes a request to the leader or to a member, and view has the look-ups that the parts share;
//   - quorum watches for a missing leader, and preflight tests a change before it is made.
//
// A new route needs a path and a role in package api, a handler in one of the parts, and a line in routes.go.
package server
