//go:build nightly

package e2e

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	// providerFailsFor outlasts two timeouts of the driver.
	providerFailsFor = 40 * time.Second
	// providerRecovery is the time after the end of a provider's fault by which clients must be served.
	providerRecovery = 30*time.Second + cloudDelay
)

// A providerFault returns when the provider works again. It calls meanwhile at the worst moment.
type providerFault func(c *Cloud, meanwhile func() error) error

func faultyAPI(f cloudfake.Faults) providerFault {
	return func(c *Cloud, meanwhile func() error) error {
		f.Delay = c.Delay
		c.Fake.Set(f)
		defer c.Fake.Set(cloudfake.Faults{Delay: c.Delay})
		ends, err := time.After(providerFailsFor), meanwhile()
		<-ends
		return err
	}
}

func givenTo(machine string) providerFault {
	return func(c *Cloud, meanwhile func() error) error {
		err := meanwhile()
		time.Sleep(eventLasts)
		c.give(machine)
		time.Sleep(c.Delay) // the network follows
		return err
	}
}

// withoutPower is an event whose machine returns only after its peer has served.
func (fault providerFault) withoutPower(name string) *dayEvent {
	return &dayEvent{name + ", without power", partMachine | partPeer, func(d *day, m *netlab.Machine) error {
		return d.switchOff(m, 0, func() error { return errors.Join(fault(d.cloud, m.LosePower), d.recovers()) })
	}}
}

// withoutService is the same for a stopped service.
func (fault providerFault) withoutService(name string) *dayEvent {
	return &dayEvent{name + ", without the service", partMachine | partPeer, func(d *day, m *netlab.Machine) error {
		stop := func() error { return d.enter(m, "systemctl stop SERVICE") }
		return errors.Join(fault(d.cloud, stop), d.recovers(), d.enter(m, "systemctl start SERVICE"))
	}}
}

func (d *day) recovers() error {
	began := time.Now()
	for err := d.client.request(); err != nil; err = d.client.request() {
		if time.Since(began) > providerRecovery {
			return fmt.Errorf("nobody serves %v after the provider's recovery: %w", providerRecovery, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	d.t.Logf("served %.1f s after the provider's recovery", time.Since(began).Seconds())
	return nil
}

// TestOrdinaryDayInTheCloudOfABadProvider has no site under keepalived, whose hook never tries again.
func TestOrdinaryDayInTheCloudOfABadProvider(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	server := haproxyServer
	server.inCloud = true
	d := newDay(t, server, byRaftvip)
	for _, in := range []incident{
		{givenTo("").withoutPower("the address is unassigned"), theStandby, 0},
		{givenTo(strangerName).withoutPower("the address is moved away"), theStandby, 0},
		{faultyAPI(cloudfake.Faults{Abort: true}).withoutPower("accepted moves fail"), theOwner, 0},
		{faultyAPI(cloudfake.Faults{Stale: math.MaxInt}).withoutPower("reads are stale"), theOwner, 0},
		{faultyAPI(cloudfake.Faults{Throttle: math.MaxInt, ThrottleReads: true}).withoutPower("the rate limit is reached"), theOwner, 0},
		{faultyAPI(cloudfake.Faults{Deny: true}).withoutService("the token is revoked"), theOwner, 0},
	} {
		t.Log(episode{in})
		d.live(episode{in})
	}
}
