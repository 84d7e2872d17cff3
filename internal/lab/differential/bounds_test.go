package differential

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// These tests cross each bound of the judge, without daemons.

func withJudge(t *testing.T, sequence string, test func(*testing.T, *judge)) {
	testutil.Synctest(t, func(t *testing.T) {
		s := parse(t, sequence)
		j := newJudge(&world{conditions: conditions{layout: s.layout, timeout: s.layout.firstTimeout()}})
		j.begin(s)
		test(t, j)
	})
}

func TestJudgeFindsThePeakOfARPFrames(t *testing.T) {
	const one, two = "one LAN: n1 is killed", "one LAN: n1 is killed; the gateway is slow"
	for _, c := range []struct {
		sequence string
		frames   int
		want     string
	}{{one, 15, "<nil>"}, {one, 16, "16 frames"}, {two, 25, "<nil>"}, {two, 26, "26 frames"}, {two, 200, "200 frames"}} {
		withJudge(t, c.sequence, func(t *testing.T, j *judge) {
			for range c.frames {
				j.countARP(0)
			}
			if got := fmt.Sprint(j.finding); !strings.Contains(got, c.want) {
				t.Errorf("%+v: got %s", c, got)
			}
		})
	}
}

func TestTimedExceptionsEnd(t *testing.T) {
	ended := func(s *spell) { s.set(true); s.set(false) }
	const short = 30 * time.Millisecond
	for _, c := range []struct {
		exception
		lasts time.Duration
		begin func(*judge)
	}{
		{loneStart, 2*time.Second + short, func(j *judge) { j.startedAt[0] = time.Now() }},
		{slowDisk, 10 * slowSync, func(j *judge) { j.startedAt[0] = time.Now(); j.slow[0].set(true) }},
		{unwritableDisk, 2 * time.Second, func(j *judge) { ended(&j.unwritable[0]) }},
		{reconnection, 300 * time.Millisecond, func(j *judge) { j.united.set(true) }},
		{flappingLink, 100 * time.Millisecond, func(j *judge) { j.flappedAt = time.Now() }},
		{lostRegister, 7 * time.Second, func(j *judge) { ended(&j.unregistered[0]) }},
		{peerHasVote, 2 * time.Second, func(j *judge) { ended(&j.ahead[1]) }},
	} {
		withJudge(t, "one LAN at 30ms: n1 is killed", func(t *testing.T, j *judge) {
			appliesAfter := func(d time.Duration) bool {
				time.Sleep(d)
				return (j.waitsOnLAN(j.ordered[0], 0) | j.waitsForVote(j.ordered[0], 0)).has(c.exception)
			}
			if c.begin(j); !appliesAfter(c.lasts-time.Millisecond) || appliesAfter(2*time.Millisecond) {
				t.Errorf("%v does not end after %v", c.exception, c.lasts)
			}
		})
	}
}

func TestLongerDifferenceThanAnExceptionGivesIsAFinding(t *testing.T) {
	for name, c := range map[string]struct {
		faults  nodeFaults
		doubled bool
		timeout time.Duration // 0 for the default
		most    time.Duration
	}{
		"no exception":    {most: 2 * Timeout},
		"slow-disk":       {faults: nodeFaults{slowDisk: true}, most: 2*Timeout + 6*slowSync},
		"a slower disk":   {faults: nodeFaults{slowDisk: true}, timeout: slowSync / 2, most: slowSync + 10*slowSync},
		"unwritable-disk": {faults: nodeFaults{readOnly: true}, most: 3 * Timeout},
		"rejoined-owners": {doubled: true, most: Timeout},
	} {
		withJudge(t, "one LAN: n1 is killed", func(t *testing.T, j *judge) {
			a := j.ordered[0]
			difference := &a.without[noException]
			j.c.timeout = cmp.Or(c.timeout, j.c.timeout)
			j.c.nodes[0], difference.rejoined = c.faults, c.doubled
			difference.unserved.set(!c.doubled)
			difference.doubled.set(c.doubled)
			foundAfter := func(d time.Duration) bool {
				time.Sleep(d)
				j.checkSpells(a, noException)
				return j.finding != nil
			}
			if foundAfter(c.most) || !foundAfter(time.Millisecond) {
				t.Errorf("%s: the bound is not %v: %v", name, c.most, j.finding)
			}
		})
	}
}
