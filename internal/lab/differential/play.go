package differential

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// play applies a sequence, ends its faults in the order in which they began, and waits for a healthy
// pair. The world can be used again if it returns nil.
func (w *world) play(s Sequence, seen func(Outcome)) *Finding {
	w.awaitGatewayPoll()
	w.locked(func() { w.judge.begin(s) })
	for i, step := range s.steps {
		if i > 0 {
			w.pause(step.after, seen)
		}
		if w.apply(step.event, i == 0 || step.after == 0); w.finding() != nil {
			return w.finding()
		}
	}
	w.pause(0, seen)
	w.checkBlockedPorts(s)
	for len(w.lasting) > 0 && w.finding() == nil {
		if w.apply(w.lasting[0], false); len(w.lasting) > 0 {
			w.settle(2 * max(Timeout, w.now().timeout))
		}
	}
	if w.finding() == nil {
		w.commands.Wait()
		if err := cmp.Or(w.repeatCommands(s), w.awaitHealth()); err != nil {
			w.locked(func() { w.judge.find(Stuck, time.Now(), "%v", err) })
		}
	}
	w.daemons.ForgetOverlaps()
	return w.finding()
}

// gatewayPoll is how often the nodes ask a gateway that they miss.
const gatewayPoll = time.Second

// awaitGatewayPoll lets the nodes notice a gateway that has just returned. Its outage would otherwise be a second
// fault in the next sequence. awaitHealth does not cover that, because a missed poll raises no alarm.
func (w *world) awaitGatewayPoll() {
	var sinceReturn time.Duration
	w.locked(func() { sinceReturn = time.Since(w.judge.gatewayOff.until) })
	if sinceReturn < gatewayPoll {
		w.wait(gatewayPoll - sinceReturn)
	}
}

// noticedWithin is how soon status must show a port that has stopped forwarding.
const noticedWithin = 15 * time.Second

// checkBlockedPorts demands that both nodes notice a blocked port on any link, if that is the only fault.
func (w *world) checkBlockedPorts(s Sequence) {
	now := w.now()
	blocked := slices.ContainsFunc(w.instances, func(in instance) bool { return now.blocked(0, in.link) || now.blocked(1, in.link) })
	if len(s.steps) > 1 || !blocked {
		return
	}
	w.wait(noticedWithin - goneAfter(now.timeout))
	for node := range 2 {
		if w.promises(node) == nil {
			w.locked(func() { w.judge.find(Misled, time.Now(), "n%d does not notice the port", node+1) })
		}
	}
}

// pause waits before a step: for the given time, or until the last event has settled.
func (w *world) pause(d time.Duration, seen func(Outcome)) {
	if d != 0 {
		w.wait(d)
		return
	}
	w.settle(goneAfter(w.now().timeout))
	w.locked(func() {
		for _, a := range w.judge.ordered {
			w.judge.checkManual(a, true)
		}
		if seen != nil {
			ours, theirs := w.judge.owners(w.judge.ordered[0])
			seen(Outcome{Raftvip: ours.reached, VRRP: theirs.reached})
		}
	})
}

// settle waits for some time, and then until it is known whether a difference is a finding.
func (w *world) settle(d time.Duration) {
	for undecided := true; undecided; d = AdvertEvery {
		w.wait(d)
		w.locked(func() { undecided = w.judge.undecided() })
	}
}

func (w *world) finding() *Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.judge.finding
}

func (w *world) needed() exceptions {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.judge.needed
}

// apply begins a fault, or ends it if it is in force. settled means that status has had time to notice the last one.
func (w *world) apply(e *event, settled bool) {
	at := slices.Index(w.lasting, e)
	words, promised := e.begins, settled && at < 0 && e.loss && w.promised(e.node)
	if at >= 0 {
		words, w.lasting = e.ends, slices.Delete(w.lasting, at, at+1)
	} else if e.ends != "" {
		w.lasting = append(w.lasting, e)
	}
	w.daemons.Say("event: %s", words)
	w.locked(func() {
		j := w.judge
		j.observe()
		for _, a := range j.ordered {
			ours, _ := j.owners(a)
			a.promised, a.expected = promised && ours.reached > 0, nil
		}
		if beginsSequence := j.step == ""; beginsSequence {
			j.expect(e)
		}
		j.step, j.stepAt, j.tested = words, time.Now(), false
	})
	e.apply(w, at < 0)
}

// promised reports whether the node that survives a loss has said so. Only a test shows it a hidden fault.
func (w *world) promised(lost int) bool {
	var hidden bool
	w.locked(func() {
		unpatrolled := w.noGateway && w.blocked(1-lost, 0) || w.talkOnFirst && w.blocked(1-lost, 1)
		// No test asks at the rate of a short lease. The promise names that rate.
		untestable := w.gatewayLags() && w.gateway.limited
		needsTest := w.gatewayLags() || w.filtered() || unpatrolled || w.register && len(w.lasting) > 0
		hidden = !w.runs(1-lost) || untestable || needsTest && !w.judge.tested
	})
	return !hidden && w.promises(1-lost) == nil && !w.warnsOfAPause(1-lost)
}

func (w *world) warnsOfAPause(node int) bool {
	now := w.now()
	return now.gatewayLags() && slices.ContainsFunc(w.machines[node].Status().Warnings, func(text string) bool { return strings.Contains(text, "may pause") })
}

// promises reports whether the status of a node says that the pair survives the loss of either node.
func (w *world) promises(node int) error {
	st, err := daemontest.Call[api.Status](w.machines[node], api.PathStatus, struct{}{})
	if err == nil && (st.Tiebreak == nil || !st.Tiebreak.Ready || st.Cluster.Tolerates == nil || *st.Cluster.Tolerates == 0) {
		err = fmt.Errorf("n%d says %q", node+1, st.Warnings)
	}
	return err
}

// awaitHealth waits until each address is on VRRP's master, and both nodes promise to survive a loss.
func (w *world) awaitHealth() (err error) {
	for began, pause := time.Now(), Timeout; time.Since(began) < recoverWithin; pause += Timeout / 3 {
		w.wait(pause)
		w.locked(func() {
			i := slices.IndexFunc(w.judge.ordered, func(a *address) bool {
				return a.answers[0] == a.answers[1] || !a.answers[w.instances[a.instance].preferred] || w.judge.master(a, 0) != a.answers[0] || w.nodes[0].drained || w.nodes[1].drained
			})
			if err = nil; i >= 0 {
				err = fmt.Errorf("%v is not on the preferred node alone", w.judge.ordered[i].Addr)
			}
		})
		if err == nil {
			if err = w.promises(0); err == nil {
				err = w.promises(1)
			}
		}
		if err == nil {
			return nil
		}
	}
	return err
}

// repeatCommands insists on the commands that undo those of a sequence.
func (w *world) repeatCommands(s Sequence) error {
	for _, step := range s.steps {
		if step.repeat == nil {
			continue
		}
		if err := w.insist(func() error { return step.repeat(w) }); err != nil {
			return err
		}
	}
	return nil
}
