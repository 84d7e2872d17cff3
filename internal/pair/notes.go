package pair

import (
	"context"
	"errors"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// exchangeEvery is how often notes are exchanged if nothing changes.
	exchangeEvery = 10 * time.Second
	// exchangeTimeout limits one exchange. It is shorter than a node's start-up hold.
	exchangeTimeout = time.Second
	// exchangeRetry is the pause after a failed exchange.
	exchangeRetry = 250 * time.Millisecond
	// maxFault limits the text of a fault in bytes.
	maxFault = 700
)

// A Preflight is the result of testing a tie-breaker from one node.
type Preflight struct {
	// Done is false until the first test has ended.
	Done  bool   `json:"done,omitempty"`
	Fault string `json:"fault,omitempty"`
	// Cause is the state.Refusal.Cause of Fault.
	Cause string `json:"cause,omitempty"`
	// Took is how long the register needed.
	Took time.Duration `json:"took,omitempty"`
	// Silent means that the gateway did not answer. Forwards means that it passes advertisements on.
	Silent   bool `json:"silent,omitempty"`
	Forwards bool `json:"forwards,omitempty"`
	// FiltersARP means that the network has kept a probe from the peer, or has answered it itself.
	FiltersARP bool `json:"filters_arp,omitempty"`
	// Guest is the bridge port of the gateway, if that is a guest of the node's machine.
	Guest string `json:"guest,omitempty"`
	// Passed is the setting that passed, if the test was of another one than is in force.
	Passed string `json:"passed,omitempty"`
	// Remark is a finding that does not prevent a takeover.
	Remark string `json:"remark,omitempty"`
}

// PreflightOf returns the result of a test that ended with err, which may be nil.
func PreflightOf(took time.Duration, err error) Preflight {
	if err == nil {
		return Preflight{Done: true, Took: took}
	}
	failed := Preflight{Done: true, Fault: display.Truncate(err.Error(), maxFault)}
	if r, ok := errors.AsType[*state.Refusal](err); ok {
		failed.Cause = r.Cause
	}
	return failed
}

// A Condition is what a node says about its part in the pair. Its position is on disk.
type Condition struct {
	Series uint64 `json:"series"`
	Position
	// Stopping means that the node is shutting down, and that its peer should hold the vote.
	Stopping bool `json:"stopping,omitempty"`
	// Relieves is the Process of a stopping peer. This node has heard of that stop, and returns no vote.
	Relieves  string    `json:"relieves,omitempty"`
	Preflight Preflight `json:"preflight,omitzero"`
	// Lost is a series whose record the node has lost, or 0. That pair must be replaced.
	Lost uint64 `json:"lost,omitempty"`
	// DiskFault says why the node cannot save its record. Sync is how long the last save took.
	DiskFault string        `json:"disk_fault,omitempty"`
	Sync      time.Duration `json:"sync,omitempty"`
}

// A Note is the request and the reply with which the nodes exchange their conditions. Notes do not
// travel with health reports, because those need a leader.
type Note struct {
	Condition
	// Process is random for each process, and Seq counts the changes of its condition.
	Process string `json:"process"`
	Seq     uint64 `json:"seq"`
	// Logs is set in the reply to a holder.
	Logs *Logs `json:"logs,omitempty"`
}

func (n Note) check() error {
	switch {
	case n.Series != 0 && !n.Stance.valid():
		return errors.New("its stance is unknown")
	case n.Round > identity.MaxTerm:
		return errors.New("its round is out of range")
	case max(len(n.Preflight.Fault), len(n.Preflight.Remark), len(n.Preflight.Passed), len(n.DiskFault)) > 2*maxFault,
		max(len(n.Preflight.Guest), len(n.Preflight.Cause), len(n.Process), len(n.Relieves)) > 64:
		return errors.New("a text is too long")
	}
	return nil
}

// Answer handles the note of an authenticated node.
func (k *Keeper) Answer(from string, in Note) (Note, error) {
	_, before, _ := k.board.read()
	if err := k.hear(from, in); err != nil {
		return Note{}, err
	}
	if in.Process != before.peer.Process {
		wait.Notify(k.send) // the note may be a late one of an earlier process, which a reply cannot be
	}
	_, out := k.board.outgoing()
	if in.Stance == Holder {
		stored, _ := logsOf(k.vote.Groups(), k.host.State().Version)
		out.Logs = &stored
	}
	return out, nil
}

func (k *Keeper) hear(from string, n Note) error {
	if err := n.check(); err != nil {
		return state.Refuse(state.CodeBadRequest, "", "note of node %s on the third vote: %s", from, err)
	}
	news, ok := k.board.hear(from, n)
	if !ok {
		return state.Refuse(state.CodeNotReady, "", "this node does not form a pair with node %s", from)
	}
	if news {
		wait.Notify(k.wake)
	}
	return nil
}

// keepExchanging sends this node's note whenever it has changed.
func (k *Keeper) keepExchanging(ctx context.Context) {
	for {
		select {
		case <-k.send:
		case <-time.After(wait.UntilAligned(exchangeEvery)):
		case <-ctx.Done():
			return
		}
		for !k.exchange(ctx) {
			if wait.Sleep(ctx, exchangeRetry) != nil {
				return
			}
		}
	}
}

// exchange swaps notes with the peer. It returns false if it must be repeated.
func (k *Keeper) exchange(ctx context.Context) bool {
	peer, out := k.board.outgoing()
	if peer == "" {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	before, _, _ := k.board.read()
	in, err := k.host.Exchange(ctx, peer, out)
	if err == nil {
		err = k.hear(peer, in)
	}
	if err != nil {
		k.cfg.Log.Debug("cannot exchange notes on the third vote", "error", err)
	} else if before.Unconfirmed() {
		k.board.update(func(in *inputs) { in.confirmed = before.reunions })
		wait.Notify(k.wake)
	}
	refusal, refused := errors.AsType[*state.Refusal](err)
	if k.board.tried(refused && refusal.Code == state.CodeRemoved) {
		wait.Notify(k.wake)
	}
	return err == nil
}
