package commands

import (
	"context"
	"reflect"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
)

// A leaderLog is the part of the default group that a base is read from.
type leaderLog interface {
	Barrier(context.Context) error
	Status() group.Status
	State() *state.State
}

// A base is the version from which the leader derives a command that replaces the whole address
// list. The leader checks it, not the state machine, so it protects at every feature level.
//
// Within one term only the leader changes the list, and Addresses.Changing serializes its changes.
// In a later term the log may hold another leader's change that this node has not applied yet.
type base struct {
	term  uint64
	state *state.State
}

// readBase waits for anything that an abandoned request is still committing, and returns the
// result. The caller holds Addresses.Changing until it has applied its command.
func readBase(ctx context.Context, log leaderLog) (base, error) {
	term := log.Status().Term
	if err := log.Barrier(ctx); err != nil {
		return base{}, err
	}
	return base{term, log.State()}, nil
}

// check returns errMoved if the list may have changed since readBase.
func (b base) check(log leaderLog) error {
	if !reflect.DeepEqual(log.State().Instances, b.state.Instances) || log.Status().Term != b.term {
		return errMoved
	}
	return nil
}
