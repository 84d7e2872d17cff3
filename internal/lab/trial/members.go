package trial

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Clone starts a copy of a node's data directory on a machine that is none of the
// nodes. The node comes back when the copy is gone and the operator has said that it is
// the one.
func (s *raftvip) Clone(ctx context.Context, h *netlab.Host) (undo, error) {
	n := s.node(h)
	c := s.cluster.NewNode(s.rig.Lab.Client(0), n.Name)
	c.Config, c.RunArgs, c.Env = n.Config, n.RunArgs, n.Env
	err := errors.Join(os.RemoveAll(c.Dir), os.MkdirAll(c.Dir, 0o700))
	if err == nil {
		err = exec.CommandContext(ctx, "cp", "-a", n.DataDir, c.DataDir).Run()
	}
	if err == nil {
		err = unbind(c.DataDir)
	}
	if err != nil {
		return nil, fmt.Errorf("copy the data directory of %s: %w", n.Name, err)
	}
	return func(ctx context.Context) error {
		if err := c.Kill(); err != nil {
			return err
		}
		if _, err := n.Stop(); err != nil {
			return err
		}
		if _, err := n.Must(ctx, "node", "move-here"); err != nil {
			return err
		}
		return n.Start()
	}, c.Start()
}

// unbind lets a copy of a data directory start on any machine. The count of its moves stays:
// a copy with a lower one than the original is refused, and harms nobody.
func unbind(dataDir string) error {
	path := filepath.Join(dataDir, "machine.json")
	var binding struct {
		Claim uint64 `json:"claim"`
	}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &binding)
	}
	if err != nil {
		return err
	}
	return WriteJSON(path, binding)
}

// Join is `raftvip join` with a new token on a machine without data, and the daemon.
func (s *raftvip) Join(ctx context.Context, h *netlab.Host) error { return s.join(ctx, h) }

// Replace is `raftvip join --replace` after kill -9 and the loss of the disk.
func (s *raftvip) Replace(ctx context.Context, h *netlab.Host) error {
	return s.join(ctx, h, "--replace")
}

func (s *raftvip) join(ctx context.Context, h *netlab.Host, args ...string) error {
	n := s.node(h)
	if n == nil {
		n = s.cluster.NewNode(h, h.Name())
		n.RunArgs, n.Env = s.product.RunArgs, s.product.Env
		s.cluster.Nodes = append(s.cluster.Nodes, n)
		if err := s.write(h, demoted); err != nil {
			return err
		}
	} else if n.Running() {
		if err := n.Kill(); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(n.DataDir); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, joinWithin)
	defer cancel()
	err := netlab.WaitFor(ctx, "join of "+n.Name, func() error {
		var token api.Token
		if err := s.ask(ctx, n, api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1}, &token); err != nil {
			return err
		}
		ticket, err := e2e.TicketFrom(token.Join)
		if err != nil {
			return err
		}
		short, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if err = n.Join(short, ticket, args...); err != nil {
			// A leader that falls in that moment may have admitted it, and spent the token.
			args = []string{"--replace"}
		}
		return err
	})
	if err == nil {
		err = n.Start()
	}
	if err != nil {
		return err
	}
	delete(s.removed, n)
	return s.counted(ctx, n, true)
}

// members are the nodes other than one that have not been removed.
func (s *raftvip) members(but *e2e.Node) []*e2e.Node {
	return slices.DeleteFunc(s.cluster.Others(but), func(n *e2e.Node) bool { return s.removed[n] })
}

// joinWithin bounds how long a change of the members may take, on a busy machine.
const joinWithin = time.Minute

// Leave is `raftvip leave` on the node.
func (s *raftvip) Leave(ctx context.Context, h *netlab.Host) error {
	n := s.node(h)
	ctx, cancel := context.WithTimeout(ctx, joinWithin)
	defer cancel()
	if err := api.NewClient(n.Socket).Call(ctx, api.PathLeave, api.LeaveRequest{}, &api.Done{}); err != nil {
		return err
	}
	return s.counted(ctx, n, false)
}

// Remove is `raftvip node remove`, asked of the other nodes until they have a leader.
func (s *raftvip) Remove(ctx context.Context, h *netlab.Host) error {
	n := s.node(h)
	ctx, cancel := context.WithTimeout(ctx, joinWithin)
	defer cancel()
	if err := s.vacate(ctx, n); err != nil {
		return err
	}
	if err := s.ask(ctx, n, api.PathRemove, api.NodeRequest{Node: n.Name}, &api.Done{}); err != nil {
		return err
	}
	if err := s.counted(ctx, n, false); err != nil {
		return err
	}
	s.removed[n] = true
	if s.rig.index(h) < 0 { // a machine again that is no node
		s.cluster.Nodes = s.cluster.Others(n)
		return n.Kill()
	}
	return nil
}

// vacate takes from a node what it leads, if it can be asked: a leader is not removed.
func (s *raftvip) vacate(ctx context.Context, n *e2e.Node) error {
	st, err := s.status(ctx, n)
	owns := slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Owner == n.Name })
	switch {
	case err != nil, st.Cluster.Leader != n.Name && !owns:
		return nil
	case s.product.Ranked: // what is transferred would not come back to the best node
		return s.Drain(ctx, n.Host)
	}
	return s.transfer(ctx, n.Host, "")
}

// ask asks the members other than one until one of them does it.
func (s *raftvip) ask(ctx context.Context, not *e2e.Node, path string, in, out any) error {
	return netlab.WaitFor(ctx, "an answer to "+path, func() error {
		var errs []error
		for _, n := range s.members(not) {
			// Who has not noticed yet that the leader is gone would wait for it for long.
			short, cancel := context.WithTimeout(ctx, 2*time.Second)
			err := api.NewClient(n.Socket).Call(short, path, in, out)
			cancel()
			// A removal whose answer was not waited for may have been carried out.
			if refused, ok := errors.AsType[*state.Refusal](err); err == nil || ok && path == api.PathRemove && refused.Code == state.CodeNotFound {
				return nil
			}
			errs = append(errs, err)
		}
		_ = sleep(ctx, askPause)
		return errors.Join(errs...)
	})
}

// counted waits until the other members say of a node that it is one, and votes, or that
// it is none.
func (s *raftvip) counted(ctx context.Context, of *e2e.Node, member bool) error {
	return netlab.WaitFor(ctx, fmt.Sprintf("%s to be a member: %v", of.Name, member), func() error {
		_ = sleep(ctx, askPause)
		for _, n := range s.members(of) {
			st, err := s.status(ctx, n)
			if err != nil {
				return err
			}
			i := slices.IndexFunc(st.Nodes, func(o api.Node) bool { return o.Name == of.Name })
			switch {
			case i >= 0 != member:
				return fmt.Errorf("%s: member is %v", n.Name, !member)
			case member && (st.Nodes[i].Role != "voter" || !st.Nodes[i].Eligible):
				return fmt.Errorf("%s: it is a %s, %s", n.Name, st.Nodes[i].Role, st.Nodes[i].Why)
			}
		}
		return nil
	})
}
