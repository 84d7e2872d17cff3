package connections

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/sys/stopbudget"
)

// An Outlook is what the health reports say about a group whose connections drain on this node.
type Outlook struct {
	// Failure says what has failed on this node and not on the others, or is "".
	Failure string
	// Stopping counts the tracked services that still run only because their stop waits for the connections.
	// Down counts the others that are down.
	Stopping, Down int
	// OtherServes means that another node serves as well as this one would once those have restarted.
	OtherServes bool
	// Waited is how long that stop has waited. Awaited means that another node's stop waits for it in turn.
	Waited  time.Duration
	Awaited bool
}

// stopsIn returns how much longer the stop of a service waits for its connections.
func (o Outlook) stopsIn() time.Duration {
	if o.Awaited {
		return stopbudget.Drain - stopbudget.Turn - o.Waited
	}
	return stopbudget.Drain - o.Waited
}

var errAwaited = errors.New("another node's stop waits for this restart")

var errNeededHere = errors.New("no other node serves, so the stop does not wait")

// harm returns why draining would now cost clients more than a reset, or nil.
func (o Outlook) harm(daemonStops bool) error {
	switch stopWaits := o.Stopping > 0 || daemonStops; {
	case o.Failure != "":
		return fmt.Errorf("%s while they drained", o.Failure)
	case stopWaits && !o.OtherServes:
		return errNeededHere
	case o.Stopping > 0 && o.Awaited && o.stopsIn() <= 0:
		return errAwaited
	}
	return nil
}

// OtherServes returns Outlook.OtherServes for a group.
func (s *Service) OtherServes(group string) bool { return s.cfg.Node.Outlook(group).OtherServes }
