package connections

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// sharePeriod is the shortest time between two lists of an owner.
	sharePeriod = time.Second
	// shareRefresh is how often an unchanged list is sent, for a standby that has restarted.
	shareRefresh = 10 * time.Second
	// shareLifetime is how long a standby keeps a list. It covers an outage of the majority.
	shareLifetime = 10 * time.Minute
)

// A sharer sends this node's connections to its standbys.
type sharer struct {
	*Service
	last    share
	due     map[string]time.Duration // by member: when it gets last again
	problem string                   // as last logged
}

// shareLoop runs until ctx ends. It sleeps unless this node owns an instance with tickle_connections.
func (s *Service) shareLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.share:
		}
		sh := sharer{Service: s}
		for pause := takeoverPause; len(s.sharedAddresses()) > 0 && wait.Sleep(ctx, pause) == nil; {
			pause = sh.step(ctx)
		}
	}
}

// sharedAddresses returns the owned addresses with tickle_connections, by group.
func (s *Service) sharedAddresses() map[string][]netip.Addr {
	if !slices.ContainsFunc(s.cfg.File().Instances, func(in *config.Instance) bool { return in.TickleConnections }) {
		return nil
	}
	all := make(map[string][]netip.Addr)
	for _, group := range s.cfg.Node.Groups() {
		if !s.cfg.Node.Role(group).Owning {
			continue
		}
		for _, a := range s.cfg.Node.Addresses(group) {
			if a.Instance.TickleConnections {
				all[group] = append(all[group], a.Addr())
			}
		}
	}
	return all
}

func (sh *sharer) step(ctx context.Context) (pause time.Duration) {
	began := sh.cfg.Now()
	list, err := sh.census.list(began-drainPoll, true)
	if list.conns != nil {
		next, complete := shareOf(sh.sharedAddresses(), list.conns)
		if !complete {
			err = fmt.Errorf("this node has more than %d connections", maxFlows)
		}
		sh.send(ctx, next)
	}
	if err != nil && err.Error() != sh.problem {
		sh.problem = err.Error()
		sh.cfg.Log.Warn("the standbys do not learn of all connections", "reason", err)
	}
	return began + list.pause(sharePeriod) - sh.cfg.Now()
}

// shareOf lists up to maxFlows established connections to the groups' addresses.
func shareOf(groups map[string][]netip.Addr, conns map[netip.Addr][]tcpconn.Conn) (_ share, complete bool) {
	all, room := share{Groups: make(map[string]flowList)}, maxFlows
	for group, addrs := range groups {
		open := tcpconn.Filter(connsTo(addrs, conns), isEstablished)
		all.Groups[group] = pack(open[:min(len(open), max(room, 0))])
		room -= len(open)
	}
	return all, room >= 0
}

// send gives a list to the members that lack it. A member that does not answer gets it in the next step.
func (sh *sharer) send(ctx context.Context, next share) {
	if !reflect.DeepEqual(next, sh.last) {
		sh.last, sh.due = next, make(map[string]time.Duration)
	}
	now := sh.cfg.Now()
	peers := slices.DeleteFunc(sh.cfg.Node.Peers(), func(id string) bool { return now < sh.due[id] })
	errs := make([]error, len(peers))
	var calls sync.WaitGroup
	for i, id := range peers {
		calls.Go(func() { errs[i] = sh.call(ctx, id, pathShare, next, nil) })
	}
	calls.Wait()
	for i, id := range peers {
		if errs[i] == nil {
			sh.due[id] = now + shareRefresh
		} else {
			sh.cfg.Log.Debug("cannot send the list of connections", "member", sh.cfg.Node.Name(id), "error", errs[i])
		}
	}
}

// keep is a standby's side of send.
func (s *Service) keep(ctx context.Context, in share) (struct{}, error) {
	var errs []error
	for _, group := range s.cfg.Node.Groups() {
		list, listed := in.Groups[group]
		if !listed || s.cfg.Node.Role(group).Owning {
			continue
		}
		flows, err := s.flowsIn(group, list)
		if err == nil {
			s.tickles.dropShared(group)
			err = s.tickles.add(&batch{group: group, from: s.cfg.Node.Caller(ctx), flows: flows, shared: true, expires: s.cfg.Now() + shareLifetime})
		}
		errs = append(errs, err)
	}
	return struct{}{}, errors.Join(errs...)
}
