// Package state defines the replicated state of a cluster and the commands that change it. It is
// deterministic: the same commands in the same order give the same state on every node, whichever
// version of raftvip the node runs.
//
// The stable names are those that docs/dev/embedding.md and the examples show: [DefaultGroup],
// [Command.AddVIP], [VIPCommand] with Instance, Group and Address, [Address.Prefix], [State.Founded],
// [State.SortedNodes], [State.VirtualAddresses] and [NodeRecord.Name]. All other names may change in any
// release.
package state
