package vrrp

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

var update = flag.Bool("update", false, "rewrite "+sitesGolden)

const sitesGolden = "testdata/sites.txt"

// An outcome is what the client saw of an event.
type outcome struct {
	outage time.Duration
	// master is the final one: n for the node, p for the peer, and - for neither or both.
	master byte
}

func (o outcome) String() string {
	return fmt.Sprintf("%.0f%c", o.outage.Round(time.Second).Seconds(), o.master)
}

func play(t *testing.T, of site, e event, launch func(*simHost) simDaemon) outcome {
	s, err := newSimSite(of, e.onPeer, launch)
	testutil.Must(t, err)
	master := s.node
	if e.onPeer {
		master = s.peer
	}
	if !master.serves() {
		t.Fatalf("%v: the preferred host does not serve before the event %s", of, e.name)
	}
	e.happen(master)
	s.run(eventLasts)
	o := outcome{s.outage, '-'}
	switch {
	case s.node.answers == s.peer.answers:
	case s.node.answers:
		o.master = 'n'
	default:
		o.master = 'p'
	}
	return o
}

// acceptedLoss returns how much longer than between two keepaliveds an outage may be. docs/hybrid.md has a row for each loser.
func acceptedLoss(s site, e event) time.Duration {
	const oneAdvert, oneMove, newFor, twoRequests = time.Second, 4 * time.Second, 10 * time.Second, 2 * time.Second
	peerIsReplica := s.script.tests == testsRole && s.hook != hookPromotes
	restartsLong := e.name == "long" || e.name == "long+off" || e.name == "series"
	unprotected := s.script.notice() > slowestNotice || s.script.weight == smallWeight && s.heard
	missesSeries := e.name == "series" && s.script.interval*time.Duration(s.script.fall) > 4*time.Second
	boots, delays := strings.HasSuffix(e.name, "boot"), s.preemption == bothDelay
	var afterStart time.Duration // preempt_delay begins when the service runs, unless a weighted check decides
	if delays && s.script.weight == smallWeight {
		afterStart = preemptDelay
	}
	switch {
	case e.name == "binds" && s.hook == noHook:
		return eventLasts
	case peerIsReplica && (restartsLong && unprotected || missesSeries):
		return eventLasts
	case peerIsReplica && s.hook == noHook && boots: // the service must run for a time first
		return newFor + twoRequests + afterStart
	case peerIsReplica && e.name == "binds": // the node waits for the first attempt, and must see it fail
		return oneMove + oneAdvert
	case peerIsReplica && boots && afterStart > 0:
		return afterStart + oneAdvert
	case delays && boots: // keepalived lets its master-down timer run out after the delay, and so takes a dead service's addresses later
		return oneMove
	case s.script.tests == testsOther && e.name == "long+off": // the late hand-over is followed by a second move
		return oneMove
	}
	return oneAdvert
}

func tableHead() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Written by: go test ./internal/vrrp -run TestHybridSites -update\n"+
		"# A cell has the seconds without service in the %.0f s after the event, and the final master: the node (n) or the peer (p).\n"+
		"# After the slash follows the same for two keepaliveds with the same script and hook.\n"+
		"# A script has its subject, its time to notice in seconds, and its weight. The priorities are 150 and 100.\n"+
		"# Under nopreempt, delay means that both hosts have preempt_delay %.0f instead.\n#\n", eventLasts.Seconds(), preemptDelay.Seconds())
	head := fmt.Sprintf(siteColumns, "tracks", "script", "hook", "peer", "nopreempt")
	for _, e := range allEvents {
		fmt.Fprintf(&b, "# %-10s %s\n", e.name, e.meaning)
		head += fmt.Sprintf(" %9s", e.name)
	}
	return b.String() + "\n" + head + "\n"
}

func TestHybridSites(t *testing.T) {
	golden, err := os.ReadFile(sitesGolden)
	testutil.Must(t, err)
	table, every := tableHead(), testutil.Size(1, 7)
	for i, s := range allSites() {
		if i%every != 0 && !*update {
			continue
		}
		row := s.String()
		for _, e := range allEvents {
			ours, theirs := play(t, s, e, startRaftvip), play(t, s, e, startKeepalived)
			row += fmt.Sprintf(" %9s", fmt.Sprint(ours, "/", theirs))
			if extra := ours.outage - theirs.outage; extra > acceptedLoss(s, e) {
				t.Errorf("%v %s: the outage is %v longer than between two keepaliveds", s, e.name, extra)
			}
		}
		table += row + "\n"
		if !*update && !strings.Contains(string(golden), "\n"+row+"\n") {
			t.Errorf("%s lacks this row; -update shows the winners and losers in git's diff:\n%s", sitesGolden, row)
		}
	}
	if *update {
		testutil.Must(t, os.WriteFile(sitesGolden, []byte(table), 0o644))
	}
}
