// Package server implements the daemon's API: the requests of operators on the control socket, and
// those of other members on the node port. It covers status, history, transfers, drills, doctor,
// membership, tokens and the list of addresses. It also watches for quorum loss and for address
// conflicts, and reports both.
//
// The server reads the lease and the addresses but decides about neither. It asks the owner to move
// and the leader to apply commands. Without --force it refuses a request that would leave no node
// serving the addresses.
package server
