// Package vmac creates and removes network interfaces with a virtual MAC address. Each is a macvlan
// in private mode, which exchanges no traffic with its siblings. The package marks it as raftvip's
// and sets the sysctls that it needs, but assigns no addresses to it.
package vmac
