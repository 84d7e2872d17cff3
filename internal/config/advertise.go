package config

import (
	"net"
	"net/netip"
)

// ListenAdvice ends a hint that changes "advertise" and reloads. Without that step, nothing would listen at the new address.
const ListenAdvice = `if it listens on one address, change "listen" too, and restart it instead`

// AdvertiseLine returns the configuration line that moves a node from the HOST:PORT current to another of
// its addresses. The line keeps the port, because the keyword does not take it from "listen".
func AdvertiseLine(current string, to netip.Addr) string {
	value := to.WithZone("").String()
	if _, port, err := net.SplitHostPort(current); err == nil && port != DefaultPort {
		value = net.JoinHostPort(value, port)
	}
	return "advertise " + value
}
