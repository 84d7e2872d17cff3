package connections

import (
	"errors"
	"fmt"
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
}

var errNeededHere = errors.New("no other node serves, so the stop does not wait")

// harm returns why draining would now cost clients more than a reset, or nil.
func (o Outlook) harm(daemonStops bool) error {
	switch stopWaits := o.Stopping > 0 || daemonStops; {
	case o.Failure != "":
		return fmt.Errorf("%s while they drained", o.Failure)
	case stopWaits && !o.OtherServes:
		return errNeededHere
	}
	return nil
}

// OtherServes returns Outlook.OtherServes for a group.
func (s *Service) OtherServes(group string) bool { return s.cfg.Node.Outlook(group).OtherServes }
