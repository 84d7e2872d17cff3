package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/configfile"
	units "github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/wait"
)

// reportsWithin is how long the members may take to learn each other's VRRP addresses.
const reportsWithin = 5 * time.Second

func (m *Migration) census(ctx context.Context) (c census, err error) {
	c.file, c.invitedMasters = m.file, m.invited.masters
	c.own, err = m.Host.Addresses()
	if err != nil {
		return c, err
	}
	c.Status, err = m.status(ctx)
	return c, err
}

// settle turns VRRP off if it may and no keepalived is known. It reports whether VRRP is off and has stayed the only
// master for a takeover's time, which is the evidence for a complete migration.
func (m *Migration) settle(ctx context.Context, mayEndVRRP bool) (complete bool, err error) {
	c, err := m.census(ctx)
	switch {
	case err != nil:
		return false, err
	case len(c.routers()) == 0:
		return m.watch(ctx, c)
	case !mayEndVRRP:
		return false, nil
	}
	c, found, err := m.awaitNoSign(ctx)
	if err != nil {
		return false, err
	}
	if found.text != "" {
		m.tell(notice{loss: "VRRP stays on, because " + found.text})
		return false, nil
	}
	err = m.await(ctx, "VRRP is off", func() error { return m.stage(ctx, config.StageDone) })
	if err == nil {
		complete, err = m.watch(ctx, c)
	}
	if err != nil { // nothing has shown that the site is safe without VRRP
		err = errors.Join(err, m.resumeVRRP(ctx))
	}
	return complete, err
}

// awaitNoSign returns the sign of a keepalived that the members' reports do not remove, or the zero value.
func (m *Migration) awaitNoSign(ctx context.Context) (census, sign, error) {
	for began := time.Now(); ; {
		c, err := m.census(ctx)
		if err != nil {
			return c, sign{}, err
		}
		found := c.signOfKeepalived()
		if m.Finish && !found.certain {
			found = sign{}
		}
		if !found.mayPass || time.Since(began) > reportsWithin {
			return c, found, nil
		}
		if err := wait.Sleep(ctx, poll); err != nil {
			return c, found, errInterrupted
		}
	}
}

// watch waits until a silent VRRP backup would have taken over. If one does, it turns VRRP on again.
// before is a census from the time when VRRP was on, which knows more of the members' addresses.
func (m *Migration) watch(ctx context.Context, before census) (quiet bool, err error) {
	rival, err := m.awaitRival(ctx, before)
	if err != nil || rival == "" {
		return err == nil, err
	}
	m.tell(notice{loss: rival + ", so that machine probably still runs keepalived"})
	return false, m.resumeVRRP(ctx)
}

// awaitRival describes a machine outside the cluster that takes an address in a takeover's time, or returns "".
func (m *Migration) awaitRival(ctx context.Context, c census) (string, error) {
	began, span := time.Now(), takeoverTime(m.file)
	m.step("watching for %s whether another keepalived takes over", display.Duration(span))
	watching, stop := context.WithTimeout(ctx, span)
	defer stop()
	switch sender, err := m.Host.HearMaster(watching, staged(m.file), c.isMember); {
	case sender.IsValid():
		return fmt.Sprintf("%s has become a second VRRP master", sender), nil
	case err != nil:
		m.tell(notice{loss: fmt.Sprintf("cannot listen for VRRP, so only an address conflict would show another keepalived: %s", err)})
		<-watching.Done()
	}
	if ctx.Err() != nil {
		return "", errInterrupted
	}
	// A master that does not have this machine in its unicast_peer block still announces the addresses.
	st, err := m.status(ctx)
	claim, found := claimSince(st, began)
	if !found {
		return "", err
	}
	rival := fmt.Sprintf("the machine with the MAC address %s has claimed %s", claim.MAC, claim.Address)
	if m.Finish { // the operator knows that it is no keepalived
		m.tell(notice{rival, "find that machine and remove the address from it"})
		return "", nil
	}
	return rival, nil
}

// resumeVRRP turns VRRP on even after an interruption, because two machines may answer until then.
func (m *Migration) resumeVRRP(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	if err := m.await(ctx, "VRRP is on again", func() error { return m.stage(ctx, config.StageBeside) }); err != nil {
		return fmt.Errorf("two machines may answer: %w", err)
	}
	return m.awaitStatus(ctx, "VRRP has a master", func(st api.Status) error {
		if len(st.VRRP) == 0 {
			return errors.New("this node does not speak VRRP yet")
		}
		return hearsMaster(st)
	})
}

// conclude prints the end of the migration, or the command for the next machine.
func (m *Migration) conclude(ctx context.Context, complete bool) error {
	c, err := m.census(ctx)
	if err != nil {
		return err
	}
	m.tell(m.roleNotices(c.Status)...)
	if !complete {
		return m.invite(ctx, c)
	}
	if len(others(c.Status)) > 1 {
		m.tell(majorityNotice)
	}
	if text := c.furtherPeer(); text != "" {
		m.tell(notice{text, `if that machine returns with keepalived, it becomes a second master; "raftvip migrate" here then prints the line for it`})
	}
	m.complete = true
	fmt.Fprintf(m.Out, "\nThe migration is complete. After an edit of %s, run: raftvip reload\n", m.old.File)
	if cloud := m.Host.Platform(); reliesOnLAN(m.file) && suitsDriver(m.file, cloud) {
		fmt.Fprintf(m.Out, "To let the provider's API move the addresses, follow %s, and run: raftvip set --cloud %s\n", cloud.Page(), cloud.Driver())
	}
	m.offerTracking(ctx, c.Status)
	if m.old.InPlace {
		fmt.Fprintln(m.Out, drillOffer(m.file))
	}
	return nil
}

// drillOffer ends a migration that has tested no failover.
func drillOffer(c *config.Config) string {
	if h, risky := promotion(c); risky {
		return fmt.Sprintf("No hook has run under raftvip yet. A drill moves the addresses there and back, and runs %s (%s) each time.\n"+
			"When your application can bear two switchovers, run: raftvip drill", h.Keyword, h.Pos)
	}
	return "No address has moved under raftvip yet. To test that, with two moves that end open connections, run: raftvip drill"
}

// offerTracking suggests tracking a service that only a check watches.
func (m *Migration) offerTracking(ctx context.Context, st api.Status) {
	var tracked []string
	for _, s := range self(st).Services {
		tracked = append(tracked, s.Name)
	}
	finder := units.Finder{
		Units: func(process string) map[int]string {
			return units.UnitsOfProcesses(m.Host.Path("/proc"), process)
		},
		// A failed question only costs the offer: the migration has succeeded in any case.
		Show: func(name string) (int, bool) {
			state, _ := m.property(ctx, name+".service", "ActiveState")
			main, _ := m.property(ctx, name+".service", "MainPID")
			pid, _ := strconv.Atoi(main)
			return pid, state == "active"
		},
	}
	// m.file speaks VRRP, which would rule out draining.
	finished, _ := config.LoadBytes(configfile.MigratedPath, m.conf(), config.System(config.Options{Stage: config.StageDone, KeepsName: m.old.Alias}))
	for _, o := range units.Offers(cmp.Or(finished, m.file), tracked, finder.ServiceOf) {
		fmt.Fprintf(m.Out, "note: %s; if you want that, run: %s\n", o.Gain, o.Command)
	}
}

// invite prints the command for the next machine.
func (m *Migration) invite(ctx context.Context, c census) error {
	var token api.Token
	if err := m.Call(ctx, api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1}, &token); err != nil {
		return err
	}
	next := invitation{token: token.Text, digest: digest(m.file), naming: namingOf(m.file), masters: c.mastersToPassOn(), inPlace: true}
	barred := barredOn(m.file, append(others(c.Status), self(c.Status)))
	for _, in := range barred {
		next.barred = append(next.barred, numberOf(m.file, in))
	}
	if !m.old.InPlace {
		m.tell(append(pauseNotices(barred, c.Node.Name), visitNotices(self(c.Status))...)...)
	}
	flags := ""
	if m.Force && len(m.failoverLosses()) > 0 {
		flags = " --force"
	}
	if m.AllowMove && !m.old.InPlace {
		flags += " --allow-move"
	}
	if m.old.Alias {
		flags += " --keep-name"
	}
	fmt.Fprintf(m.Out, "\nraftvip has replaced %s here, and speaks VRRP. Within 1h, on the next machine:\n\n    echo %s | raftvip migrate %s --token-file -%s\n\n",
		m.old.Unit, next, c.Node.Address, flags)
	fmt.Fprintln(m.Out, "If two or more machines still run keepalived, add --keep-vrrp to that line. It then prints the line for the following machine.")
	if len(others(c.Status)) > 0 {
		fmt.Fprintln(m.Out, "If no machine runs keepalived any more, run here: raftvip migrate --finish")
	}
	return nil
}
