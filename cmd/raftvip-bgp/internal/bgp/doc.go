// Package bgp is the announcer driver that advertises this node's addresses to routers by BGP (RFC
// 4271). It imports no routes.
//
// Routers prefer the route of a newer owner to the route of an older one. The new owner therefore
// only has to announce: failover is quick and safe even if the route of a dead or misbehaving node
// is still present. The preference ends at the first AS boundary; see docs/cloud/bgp.md.
//
// epoch.go and table.go are pure: they decide a route's attributes and lifetime. speaker.go and
// sessions.go run GoBGP and its sessions, and reason.go explains why a session is down.
// discovery.go finds unnumbered neighbors. bgp.go implements the driver on top of them.
package bgp
