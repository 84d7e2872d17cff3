//go:build sim

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// Status may take silenceNoticed to show an ordinary fault, and hiddenNoticed for a hidden one.
const silenceNoticed, hiddenNoticed = 2 * time.Second, 20 * time.Second

// noticedWithin is hiddenNoticed, and the 10 s after which a test write counts as hung.
func (n *node) noticedWithin() time.Duration {
	if n.disk.thawed != nil {
		return hiddenNoticed + 10*time.Second
	}
	return hiddenNoticed
}

// survives returns the N of "survives the loss of N" in the node's status, or 0, and its warnings.
func (n *node) survives() (int, []string) {
	st := n.Status()
	if st.Cluster.Tolerates == nil {
		return 0, st.Warnings
	}
	return *st.Cluster.Tolerates, st.Warnings
}

func (w *world) anyBut(n *node) *node {
	return w.nodes[(slices.Index(w.nodes, n)+1+w.r.IntN(len(w.nodes)-1))%len(w.nodes)]
}

// statusIsGreen keeps P7 from being met by a status that promises nothing.
func (w *world) statusIsGreen() error {
	if len(w.nodes) == 2 && w.mode() == state.TiebreakOwner {
		return w.voteIsHeld()
	}
	if got, warnings := w.nodes[0].survives(); got != len(w.nodes)/2 {
		return fmt.Errorf("P7: a healthy cluster survives the loss of %d; %q", got, warnings)
	}
	return nil
}

// checkSurvival checks P7 while one node has a fault. If status says that the cluster survives a
// loss, another node loses power, an owner if possible, and every address must get an owner.
func (w *world) checkSurvival(faulty *node, noticed time.Duration) {
	time.Sleep(noticed)
	asked := w.anyBut(faulty)
	survives, warnings := asked.survives()
	if w.Say("%s: survives the loss of %d; %q", asked.Name, survives, warnings); survives == 0 {
		return
	}
	victim := w.anyBut(faulty)
	if owner := w.owner(vips[w.r.IntN(len(vips))]); owner != nil && owner != faulty {
		victim = owner
	}
	w.loseAlso("during a fault", victim, asked, deafWithin+3*faulty.disk.sync)
}

// loseAlso cuts the power of a node after the status of asked has said that the cluster survives that.
func (w *world) loseAlso(when string, victim, asked *node, within time.Duration) {
	w.losses++
	w.Say("further loss: %s", victim.Name)
	victim.unfit = true
	powerOn := powerLoss(w, victim)
	began, excused := time.Now(), false
	w.witnessElected = false
	f := failover{within: within, witnessSync: w.witnessSync()}
	w.await(f.longest(), func() error {
		err := w.fitNodesAnswer()
		if err == nil {
			return nil
		}
		err = fmt.Errorf("P7: %s, %s said that the cluster survives a loss, but without %s: %w", when, asked.Name, victim.Name, err)
		if waited := time.Since(began); waited > within {
			f.witnessElected = w.witnessElected
			if excused = f.excuses(waited); !excused {
				w.fail("%v after %v", err, waited)
			}
		}
		return err
	})
	if excused {
		fmt.Printf("needs %s: seed %d, fault %d, no owner for %.1f syncs of %v\n",
			slowWitness, *seed, w.step, float64(time.Since(began))/float64(f.witnessSync), f.witnessSync.Round(time.Millisecond))
	}
	powerOn()
	victim.unfit = false
}

// witnessSync returns how long a sync of the witness takes, or 0.
func (w *world) witnessSync() time.Duration {
	if i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.witness }); i >= 0 {
		return w.nodes[i].disk.sync
	}
	return 0
}
