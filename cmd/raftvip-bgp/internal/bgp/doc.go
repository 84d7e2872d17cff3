// Package bgp announces the addresses that this node owns to its routers by BGP (RFC 4271), as a
// driver of an announcer (package driver). It takes no route from them.
//
//   - epoch.go and table.go decide, without any effect: what a route says, and for how long it
//     stays.
//   - speaker.go and sessions.go are the router that this node is, made of GoBGP, and its
//     sessions; reason.go finds out why one is not up.
//   - bgp.go is the driver, which joins them.
//
// What makes a failover quick and safe is that a newer owner's route is preferred to that of an
// older one. So the new owner only has to announce: it does not matter whether the route of a
// node that has died, or that wrongly goes on announcing, is still there.
package bgp
