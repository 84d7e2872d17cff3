// Package state defines the replicated state of a cluster and the commands that change it. It is
// deterministic: the same commands in the same order give the same state on every node, whichever
// version of raftvip the node runs.
package state
