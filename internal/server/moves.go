package server

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// refuseHarm refuses a change that takes a group from its owner, if a transfer to the successor would be refused.
func refuseHarm(nodes []policy.Node, owner, what, where string) error {
	if harm, harmful := policy.HarmOfLeaving(nodes, owner); harmful {
		return state.Refuse(state.CodeSilences, harm.Fix+"; or repeat with --force", "%s would move the addresses%s, but %s", what, where, harm.Why)
	}
	return nil
}
