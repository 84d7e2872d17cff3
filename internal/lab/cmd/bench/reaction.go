package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file measures the time from a fault to the peer's first announcement, which has no client and no phase in it.

const (
	reactionSection = "reaction"
	slowSync        = 8 * time.Millisecond
)

type reactionResults struct {
	Crashes []*crash     `json:"crashes,omitempty"`
	Power   []*powerLoss `json:"power_losses,omitempty"`
	// Daemon and Scripts are the RssAnon of the quick start's two units on the owner.
	Daemon  int64 `json:"daemon_rss_anon_bytes,omitempty"`
	Scripts int64 `json:"scripts_rss_anon_bytes,omitempty"`
}

// A crash has the trials of one product with a killed HAProxy.
type crash struct {
	Title     string          `json:"title"`
	Announced []time.Duration `json:"announced_ns"`
	// Clients are further trials, because a client takes processor time from the machines.
	Clients *serviceEvent `json:"clients"`
}

type powerLoss struct {
	Title string `json:"title"`
	// Announced counts from the owner's last heartbeat or advert.
	Announced []time.Duration `json:"announced_ns"`
}

// A column is a product under the title that the manual gives it.
type column struct {
	title string
	trial.Product
}

// pairColumns returns the default pair, the older build's and keepalived, as far as the run has them.
func (b *bench) pairColumns() (all []column) {
	for _, p := range b.builds(0) {
		all = append(all, column{cmp.Or(p.Older, servedPair), pairsOf(p)[0]})
	}
	if len(b.adverts) > 0 {
		all = append(all, column{servedTheirs, sameDetection})
	}
	return all
}

func (b *bench) reactionSteps() (out []step) {
	for _, p := range b.builds(0) {
		out = append(out, b.crashStep(cmp.Or(p.Older, servedPair), p.Binary, byRaftvip{}, b.n))
	}
	if len(b.adverts) > 0 {
		out = append(out, b.crashStep(servedTheirs, b.binary, byKeepalived{sameDetection.Advert, processEvents}, b.n))
	}
	out = append(out,
		b.crashStep(servedThree, b.binary, byRaftvip{three: true}, b.n),
		b.crashStep(fmt.Sprintf("%s, a sync takes %d ms", servedPair, slowSync.Milliseconds()), b.binary, byRaftvip{sync: slowSync}, b.n))
	for _, c := range b.pairColumns() {
		if !older(c.Product) {
			out = append(out, b.powerStep(c, b.n))
		}
	}
	return out
}

func (b *bench) crashStep(title, binary string, by manager, n int) step {
	c := &crash{Title: title, Clients: &serviceEvent{by: by, Product: by.name(), Event: killed, command: kill, lasts: 200 * time.Millisecond}}
	r := &b.rep.Reaction
	r.Crashes = append(r.Crashes, c)
	return step{
		section: reactionSection, name: title + ": HAProxy is killed", theirs: !c.Clients.ours(), takes: 2*opening + time.Duration(2*n)*time.Second,
		run: func(ctx context.Context) error {
			return withServedMachines(ctx, binary, by, func(lab *netlab.Lab, machines []*netlab.Machine) (err error) {
				if title == servedPair {
					err = r.readMemory(ctx, machines[0])
				}
				for i := 0; i < n && err == nil; i++ {
					err = c.timeAnnouncement(ctx, lab, machines)
				}
				for i := 0; i < n && err == nil; i++ {
					err = c.Clients.try(ctx, lab, machines)
				}
				return err
			})
		},
	}
}

func (r *reactionResults) readMemory(ctx context.Context, m *netlab.Machine) error {
	err := pause(ctx, calm)
	for unit, own := range map[string]*int64{"raftvip": &r.Daemon, "raftvip-scripts": &r.Scripts} {
		pids, pidsErr := m.UnitPids(unit)
		_, rss, usageErr := usage(pids)
		*own, err = rss.own, errors.Join(err, pidsErr, usageErr)
	}
	return err
}

func (c *crash) timeAnnouncement(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	capture, err := lab.Observer().StartCapture(netlab.Front)
	if err != nil {
		return err
	}
	defer capture.Stop()
	owner, err := c.Clients.settled(ctx, lab, machines)
	if err != nil {
		return err
	}
	killedAt, err := owner.KillUnit("haproxy")
	if err != nil {
		return err
	}
	at, err := awaitTakeover(ctx, capture, serviceVIP, owner.Host, killedAt)
	if err == nil {
		c.Announced = append(c.Announced, at-killedAt)
	}
	return err
}

// awaitTakeover returns when a host other than the owner first announced the address after a fault.
func awaitTakeover(ctx context.Context, capture *netlab.Capture, addr netip.Addr, owner *netlab.Host, fault time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for pause(ctx, 200*time.Millisecond) == nil {
		all := capture.Announcements(addr)
		if i := slices.IndexFunc(all, func(a netlab.Announcement) bool { return a.At > fault && a.Holder != owner.Name() }); i >= 0 {
			return all[i].At, nil
		}
	}
	return 0, fmt.Errorf("no other node has announced %v: %w", addr, ctx.Err())
}

func (b *bench) powerStep(c column, n int) step {
	p := &powerLoss{Title: c.title}
	b.rep.Reaction.Power = append(b.rep.Reaction.Power, p)
	return step{
		section: reactionSection, name: c.title + ": power loss", theirs: !ours(c.Product), takes: opening + time.Duration(3*n)*time.Second,
		run: func(ctx context.Context) error {
			power, err := trial.Find("power")
			if err != nil {
				return err
			}
			r, err := trial.Open(ctx, c.Product, trial.Setup{V4: 1})
			if err != nil {
				return err
			}
			for i := 0; i < n && err == nil; i++ {
				err = p.try(ctx, r, power[0])
			}
			b.rep.addOverlap(c.Product, trial.Result{Overlap: r.Prober.Check().Overlap})
			return errors.Join(err, r.Close())
		},
	}
}

func (p *powerLoss) try(ctx context.Context, r *trial.Rig, power trial.Fault) error {
	owner, err := r.Settle(ctx)
	if err != nil {
		return err
	}
	beats, err := r.Lab.StartDatagrams(r.Lab.Node(1 - slices.Index(r.Lab.Nodes(), owner)))
	if err != nil {
		return err
	}
	defer beats.Stop()
	if err := pause(ctx, defaultHeartbeat); err != nil {
		return err
	}
	before := boottime.Now()
	if res, err := r.Try(ctx, power, holdFault); err != nil || res.Problem != "" {
		return cmp.Or(err, errors.New(res.Problem))
	}
	at, err := awaitTakeover(ctx, r.Capture, r.VIPs[0], owner, before)
	if err != nil {
		return err
	}
	last, err := beats.LastBefore(at)
	if err == nil {
		p.Announced = append(p.Announced, at-last)
	}
	return err
}

func cellOf(times []time.Duration) cell {
	if len(times) == 0 {
		return cell{text: notMeasured}
	}
	return cell{text: pair(trial.Summarize(times)), n: len(times)}
}

// headline is the README's row.
func (r reactionResults) headline() []string {
	row := []string{"dead service: HAProxy is killed", notMeasured, notMeasured, notMeasured}
	for _, c := range r.Crashes {
		if at := slices.Index([]string{servedPair, servedThree, servedTheirs}, c.Title); at >= 0 {
			row[1+at] = cellOf(c.Clients.Gaps).short()
		}
	}
	return row
}

func (r reactionResults) writeTables(w io.Writer) {
	t := table("HAProxy is killed", "the peer announces after", "new connections fail for", "slowest request", "refused", "reset")
	for _, c := range r.Crashes {
		t.add(c.Title, cellOf(c.Announced).withN(), cellOf(c.Clients.Gaps).withN(), cellOf(c.Clients.Slowest).short(), fmt.Sprint(c.Clients.Refused), fmt.Sprint(c.Clients.Reset))
	}
	t.write(w)
	t = table("The owner loses power", "from its last heartbeat until the peer announces")
	for _, p := range r.Power {
		t.add(p.Title, cellOf(p.Announced).withN())
	}
	t.write(w)
}

func (r reactionResults) writeMemory(w io.Writer) {
	if r.Daemon > 0 {
		fmt.Fprintf(w, "Under systemd, the owner of the quick start has %.1f MiB of own memory: %.1f in the daemon, and %.1f in `raftvip-scripts.service`.\n\n",
			mib(r.Daemon+r.Scripts), mib(r.Daemon), mib(r.Scripts))
	}
}

func (r reactionResults) write(w io.Writer) {
	if len(r.Crashes) > 0 {
		fmt.Fprint(w, "## Reaction to a fault\n\n")
		r.writeTables(w)
		r.writeMemory(w)
	}
}
