package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	poll = 100 * time.Millisecond
	// reportEvery is how often a wait prints its reason.
	reportEvery = 5 * time.Second
)

func (m *Migration) step(format string, args ...any) {
	fmt.Fprintf(m.Progress, format+" ...\n", args...)
}

// patience is how long a step may take with the timers of the file.
func (m *Migration) patience() time.Duration {
	var longest time.Duration
	now := boottime.Now()
	for _, in := range m.file.Instances {
		if v := in.VRRP; v != nil {
			longest = max(longest, v.SilentUntil(now)-now+in.PreemptDelay+time.Duration(v.DownTimerAdverts+1)*in.AdvertInt)
		}
	}
	return 30*time.Second + longest
}

// await repeats try until it succeeds.
func (m *Migration) await(ctx context.Context, what string, try func() error) error {
	m.step("waiting until %s", what)
	ctx, cancel := context.WithTimeout(ctx, m.patience())
	defer cancel()
	for reported := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		if time.Since(reported) > reportEvery {
			reported = time.Now()
			m.step("still waiting: %s", err)
		}
		if wait.Sleep(ctx, poll) != nil {
			return gaveUp(ctx, what, err)
		}
	}
}

// gaveUp describes a wait whose context has ended. last is the result of its last try.
func gaveUp(ctx context.Context, what string, last error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("%w while waiting until %s", errInterrupted, what)
	}
	return fmt.Errorf("gave up waiting until %s: %w", what, last)
}

func (m *Migration) status(ctx context.Context) (st api.Status, err error) {
	err = m.Call(ctx, api.PathStatus, struct{}{}, &st)
	if err == nil && st.Phase != "" {
		err = errors.New(st.Phase)
	}
	return st, err
}

// awaitStatus waits for a status that meets all conditions.
func (m *Migration) awaitStatus(ctx context.Context, what string, conditions ...func(api.Status) error) error {
	return m.await(ctx, what, func() error {
		st, err := m.status(ctx)
		for _, unmet := range conditions {
			if err == nil {
				err = unmet(st)
			}
		}
		return err
	})
}

// fit requires that this node agrees with the cluster, votes, and can own what its role allows.
func fit(st api.Status) error {
	if err := caughtUp(st); err != nil {
		return err
	}
	if n := self(st); !standsBy(n) {
		return fmt.Errorf("%s %s", st.Node.Name, n.Why)
	}
	return checked(st)
}

// caughtUp requires that this node agrees with the cluster, and votes.
func caughtUp(st api.Status) error {
	switch {
	case st.Cluster.Leader == "":
		return errors.New("the nodes have not agreed on an owner")
	case self(st).Role != "voter":
		return errors.New("this node has not caught up")
	case len(st.Config.Drift) > 0:
		return errors.New(st.Config.Drift[0])
	}
	return nil
}

// checked requires a result of each of this node's checks.
func checked(st api.Status) error {
	if slices.ContainsFunc(self(st).Checks, func(in check.InstanceReport) bool { return !in.Ready }) {
		return errors.New("a check has no result yet")
	}
	return nil
}

// hearsMaster requires that each virtual router is the master or understands it, if there can be one.
func hearsMaster(st api.Status) error {
	for _, v := range st.VRRP {
		for _, p := range v.Problems {
			if p.Dropped && p.Age < 3*v.AdvertInt {
				return fmt.Errorf("%s: %s %s", v.Instance, p.From, p.Text)
			}
		}
		if v.Master == nil && !v.Up && !unownable(st, v.Instance) {
			return fmt.Errorf("raftvip hears no VRRP master of %s: %s", v.Instance, v.Why)
		}
	}
	return nil
}

// unownable reports whether an instance is in fault on every member.
func unownable(st api.Status, instance string) bool {
	return !slices.ContainsFunc(append(others(st), self(st)), func(n api.Node) bool { return faultOf(n, instance) == "" })
}

// faultOf returns why a node's checks keep it from serving an instance, or "".
func faultOf(n api.Node, instance string) string {
	for _, in := range n.Checks {
		if in.Name == instance && len(in.Faults) > 0 {
			return in.Faults[0]
		}
	}
	return ""
}

// served requires that a member or a VRRP master serves each address.
func served(st api.Status) error {
	for _, g := range st.Groups {
		for _, a := range g.Addresses {
			if why := unserved(st, g, a); why != "" {
				return fmt.Errorf("raftvip does not serve %s, and hears no VRRP master that does: %s", a.Prefix.Addr(), why)
			}
		}
		for _, instance := range g.Addressless {
			if g.Owner == "" && !followsMaster(st, instance) {
				return fmt.Errorf("raftvip is not the master of %s, and hears no other: %s", instance, g.Why)
			}
		}
	}
	return nil
}

func followsMaster(st api.Status, instance string) bool {
	return slices.ContainsFunc(st.VRRP, func(v api.VirtualRouter) bool { return v.Instance == instance && !v.Up && v.Master != nil })
}

// unserved says why an address of a group is not known to be served, or returns "".
func unserved(st api.Status, g api.Group, a api.Address) string {
	if followsMaster(st, a.Instance) {
		return ""
	}
	i := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.Name == g.Owner })
	if i < 0 {
		return cmp.Or(g.Why, "it has no owner")
	}
	switch owner := st.Nodes[i]; {
	case faultOf(owner, a.Instance) != "":
		return faultOf(owner, a.Instance) + " on the owner " + owner.Name
	case owner.ID == st.Node.ID && a.State != "present":
		return cmp.Or(a.Problem, "this node has not added it yet")
	case owner.ID != st.Node.ID && slices.ContainsFunc(g.Nodes, func(n api.GroupNode) bool { return n.Owner && n.Missing > 0 }):
		return "the owner " + owner.Name + " " + owner.MissingWhy
	}
	return ""
}

// inStep requires that the other members have followed to VRRP, and that one of them responds.
func inStep(st api.Status) error {
	rest := others(st)
	for _, n := range rest {
		if len(n.Drift) > 0 {
			return fmt.Errorf("%s: %s", n.Name, n.Drift[0])
		}
	}
	if len(rest) > 0 && !slices.ContainsFunc(rest, func(n api.Node) bool { return n.Alive }) {
		return fmt.Errorf("%s does not respond", rest[0].Name)
	}
	return nil
}

// succeeded requires that another member can take over.
func succeeded(st api.Status) error {
	if !slices.ContainsFunc(others(st), standsBy) {
		return errors.New("no other node can own the addresses")
	}
	return nil
}
