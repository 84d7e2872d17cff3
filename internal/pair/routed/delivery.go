package routed

import "time"

const (
	// A wrong delivery shows in the peer's reports of minStrays seconds that span straysLast, without a pause of straysPause.
	minStrays   = 3
	straysLast  = 10 * time.Second
	straysPause = 15 * time.Second
	// providerTime is how long a provider may need for a move. A hook that only queues its request ends long before.
	providerTime = 2 * time.Minute
)

// An Owner is what the owner of a group knows of its clients.
type Owner struct {
	Hooks
	// Client is when a packet for the group's addresses last arrived, or zero.
	Client time.Time
}

// A Delivery follows the *strays* of a group: packets for its addresses that arrive at the standby. The zero value has seen none.
type Delivery struct {
	// client is Owner.Client at the last stray.
	client      time.Time
	first, last time.Time
	strays      int
	wrong       bool
}

// Stray takes the peer's report of one second with strays. It reports whether the owner must repeat its master hook.
func (d Delivery) Stray(now time.Time, o Owner) (next Delivery, repeat bool) {
	if !d.goesOn(now, o.Client) {
		d = Delivery{client: o.Client}
	}
	if d.strays == 0 || o.Claiming || o.Releasing || d.first.Before(o.Ended) {
		d.first, d.strays = now, 0
	}
	d.last, d.strays = now, d.strays+1
	// If clients have reached the owner since its hook, a later request has taken them away.
	hadTime := o.Client.After(o.Ended) || now.Sub(o.Began) >= providerTime
	if repeat = hadTime && d.strays >= minStrays && now.Sub(d.first) >= straysLast; repeat {
		d.wrong, d.strays = true, 0
	}
	return d, repeat
}

func (d Delivery) goesOn(now, client time.Time) bool {
	return client.Equal(d.client) && now.Sub(d.last) < straysPause
}

// Wrong reports whether the network delivers to the standby. That holds during the repetition too. client is Owner.Client.
func (d Delivery) Wrong(now, client time.Time) bool { return d.wrong && d.goesOn(now, client) }
