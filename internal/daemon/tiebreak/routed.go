package tiebreak

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/pair"
)

// This file says when tiebreak routed applies, and which pairs it would help.

const routedFix = `to fail over as keepalived does, with two owners in a split, run "raftvip tiebreak set routed"; to rule out two owners, ` + registerFix

// errDriverMoves is the obstacle to routed. Two drivers would keep taking the addresses from each other in a split.
var errDriverMoves = errors.New("a cloud driver moves the addresses, which needs tiebreak cloud or a register")

// Routed reports whether the cluster is a pair under tiebreak routed.
func (s *Service) Routed() bool { return s.keeper.Status().Pair.Tiebreak.Mode == state.TiebreakRouted }

// ApartRouted reports whether a group misses its peer under tiebreak routed.
func (s *Service) ApartRouted(group string) bool { return s.Routed() && s.apart(group) }

// WantedTimeout is cluster.Options.WantedHeartbeat. It is keepalived's where a needless move is expensive, unless the
// operator has chosen a timeout: under routed, and where migrate has found a master hook.
func (s *Service) WantedTimeout() time.Duration {
	known, file := s.node.LastKnownState(), s.cfg.File()
	chosen := settings.Node{Cluster: known.Settings, File: file}.Timeout().Is != 0 || known.Heartbeat.Configured != cluster.AutoHeartbeatMin
	isPatient := known.Pair.Tiebreak.Mode == state.TiebreakRouted || file.KeepsTimeout()
	if !isPatient || chosen {
		return 0
	}
	return file.HeartbeatLimit(cluster.AutoHeartbeatMin, file.KeepalivedTimeout())
}

// The causes for which lan cannot work, as they travel between the nodes.
const (
	causeRoutedPeer = "routed_peer"
	// causeNoARP is an interface without ARP, or another announcer.
	causeNoARP = "no_arp"
)

func lacksLAN(p pair.Preflight) bool { return p.Cause == causeRoutedPeer || p.Cause == causeNoARP }

// routedFacts say whether routed would help a pair.
type routedFacts struct {
	// addressless is an instance for which lan has no address to look for, or "".
	addressless  string
	hasAddresses bool
	// byDriver means that routed is refused. singleWriter means that two owners would do harm.
	byDriver, singleWriter bool
	// delivers means that something could bring clients to a node that stands in.
	delivers bool
	// hadMembers means that the pair is no new one.
	hadMembers bool
}

func routedFactsOf(file *config.Config, known *state.State) (f routedFacts) {
	if names := config.Addressless(known.Instances); len(names) > 0 {
		f.addressless = names[0]
	}
	file, f.hasAddresses = file.Under(known.Settings), len(known.VirtualAddresses()) > 0
	f.byDriver, f.hadMembers = file.MovesSlowly(known.Instances), len(known.Removed) > 0
	f.singleWriter = file.SelectsWriter() || known.Settings.Require != ""
	f.delivers = len(file.FIFOs) > 0 || len(file.Delivered(known.Instances, config.ByOther)) > 0
	for _, in := range file.InstancesFor(known.Instances) {
		f.delivers = f.delivers || file.HasMasterHook(in)
	}
	return f
}

// noteNoLAN records why lan cannot give the pair a failover, if that is so.
func (d *description) noteNoLAN(t state.Tiebreak) {
	switch {
	case d.byDriver, t.Mode != state.TiebreakOwner && t.Mode != state.TiebreakLAN:
	case d.addressless != "" && (!d.hasAddresses || t.Mode == state.TiebreakLAN):
		d.NoLAN = fmt.Sprintf("vrrp_instance %s has no address to look for on the LAN", d.addressless)
	case d.lacksLAN:
		d.NoLAN = d.lanFault
	}
	d.Unchosen = d.setting.Mode == state.TiebreakAuto
	isNew, wouldHelp := d.Unchosen && !d.hadMembers, d.NoLAN != "" && d.delivers
	d.SuitsRouted = isNew && wouldHelp && !d.singleWriter
}

// fixWithoutLAN offers routed where it is possible, and does no harm.
func (f routedFacts) fixWithoutLAN() string {
	if f.singleWriter || f.byDriver {
		return registerFix
	}
	return routedFix
}
