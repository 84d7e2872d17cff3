// Package grouprunner starts and stops the components of each ownership group: the lease gate, the
// address set, the VRRP routers and the ownership loop (internal/owner).
//
// A [Runner] starts and ends with its group. It makes no decision itself.
package grouprunner
