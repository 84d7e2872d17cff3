package differential

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file holds a healthy pair to the table of single faults in docs/safety.md. That asks for more than
// VRRP does, and no exception applies.

// A result is a cell of that table.
type result string

const (
	// stays means that the owner never stops answering, and that its peer never begins.
	stays result = "stays"
	// moves means that the peer takes over, and that the two never answer at once.
	moves result = "moves"
)

// A row is a fault in the manual's words, with its result under lan and with a register.
type row struct {
	fault string
	result
	// ofNetwork limits the row to the manual's set-up: one LAN with a gateway that forwards.
	ofNetwork bool
	events    []string
}

var manual = []row{
	{"the owner loses power or its link", moves, false, []string{"OWNER loses power"}},
	{"the owner loses power or its link", moves, true, []string{"OWNER loses its carrier", "OWNER loses its carrier and address"}},
	{"its daemon is killed or frozen", moves, false, []string{"OWNER is killed", "OWNER freezes"}},
	{"its daemon is stopped", moves, false, []string{"OWNER is stopped"}},
	{"the standby loses power, or is killed, frozen or stopped", stays, false,
		[]string{"STANDBY loses power", "STANDBY is killed", "STANDBY freezes", "STANDBY is stopped"}},
	{"only the daemons' traffic is blocked", stays, false, []string{"the daemons' port is blocked"}},
	{"the owner receives nothing", moves, true, []string{"OWNER receives nothing"}},
	{"nobody receives the owner", moves, true, []string{"OWNER sends nothing"}},
	{"the owner reaches only the clients", moves, true, []string{"the port of OWNER is blocked"}},
	{"both reach the gateway, but not each other", stays, true, []string{"the ports are isolated"}},
	{"all frames from the owner to the standby are lost", stays, true, []string{"the peer does not hear OWNER"}},
	{"all frames from the standby to the owner are lost", stays, true, []string{"the peer does not hear STANDBY"}},
	{"the gateway and the register are gone", stays, false, []string{"the gateway fails"}},
}

// expect looks up the first event of a sequence. Its rows hold until the next event.
func (j *judge) expect(e *event) {
	asInManual := len(j.c.subnets) == 1 && j.c.forwards()
	for _, a := range j.ordered {
		owner := j.c.instances[a.instance].preferred
		words := strings.NewReplacer(fmt.Sprint("n", owner+1), "OWNER", fmt.Sprint("n", 2-owner), "STANDBY").Replace(e.begins)
		for i, r := range manual {
			if slices.Contains(r.events, words) && (asInManual || !r.ofNetwork) {
				a.expected = &manual[i]
			}
		}
	}
}

// checkManual judges an address by its row. settled means that a move must have ended.
func (j *judge) checkManual(a *address, settled bool) {
	r, owner := a.expected, j.c.instances[a.instance].preferred
	ownerAnswers, standbyAnswers := a.answers[owner], a.answers[1-owner]
	var but string
	switch {
	case r == nil:
		return
	case ownerAnswers && standbyAnswers && j.c.carrier(owner, a.link):
		but = "both nodes answer"
	case r.result == stays && !ownerAnswers:
		but = "the owner stops answering"
	case r.result == moves && settled && !standbyAnswers:
		but = "the standby does not answer"
	default:
		return
	}
	j.find(Untrue, time.Now(), "%v %s if %s, but %s", a.Addr, r.result, r.fault, but)
}
