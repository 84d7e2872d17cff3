// Package dialerr classifies why a node could not be reached, and gives advice for each cause.
package dialerr

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A Cause is why a connection could not be made or used. Another node may have found it.
type Cause string

// Causes. The zero value is any other.
const (
	// Refused: the machine is there, and nothing listens on the port.
	Refused Cause = "refused"
	// Silent: there was no answer in time.
	Silent Cause = "silent"
	// Stalled: TCP connects, but the handshake or the request gets no answer in time.
	Stalled Cause = "stalled"
	// Unreachable: a router or the own machine knows no way.
	Unreachable Cause = "unreachable"
	// Name: the name has no address.
	Name Cause = "name"
	// Closed: what listens there ended the connection.
	Closed Cause = "closed"
	// Secret: it belongs to another cluster. Clock: the clocks are too far apart.
	Secret Cause = "secret"
	Clock  Cause = "clock"
	// Rotated: one of the two has a secret from before a rotation.
	Rotated Cause = "rotated"
	// Certificate: one of the two does not accept the other by its tls block.
	Certificate Cause = "certificate"
)

// CauseOf finds the cause of an error of a dial, a handshake or a request.
func CauseOf(err error) Cause {
	var dns *net.DNSError
	var timeout net.Error
	switch {
	case errors.As(err, &dns):
		return Name
	case errors.Is(err, syscall.ECONNREFUSED):
		return Refused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return Unreachable
	case errors.Is(err, pki.ErrOtherCluster):
		return Secret
	case errors.Is(err, pki.ErrOtherSecret):
		return Rotated
	case errors.Is(err, pki.ErrExternal), pki.Refused(err):
		return Certificate
	case errors.Is(err, pki.ErrClock):
		return Clock
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return Silent
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return Closed
	}
	return ""
}

const doctorThere = "; raftvip doctor --all on that machine prints the command for its firewall"

// Advice says what to do about it; address is HOST:PORT of the node.
func (c Cause) Advice(address string) string {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		port = "of raftvip"
	}
	switch c {
	case Refused:
		return "nothing listens at " + address + ": start the daemon there (systemctl enable --now raftvip), or give the port that it listens on"
	case Silent:
		return "check that the machine at " + address + " is up, and that every firewall on the path allows TCP port " + port + doctorThere
	case Stalled:
		return "the port is open: check that the daemon at " + address + " is not frozen or overloaded, that no other program has its port, and that the path carries packets of 1280 bytes"
	case Unreachable:
		return "check that the machine at " + address + " is up and that there is a route to it; " +
			"a firewall can also cause this error, so allow TCP port " + port + doctorThere
	case Name:
		return "check why the host name does not resolve (DNS, /etc/hosts), or give an IP address instead"
	case Closed:
		return "see the log of the daemon at " + address + ", and check that no other program listens on that port"
	case Secret:
		return "compare the cluster IDs that raftvip status shows on both nodes; to join this cluster, a node of another cluster needs an empty data directory"
	case Rotated:
		return "join the node with the old secret again, with an empty data directory; if it uses secret_file, update that file from raftvip secret show on a member"
	case Certificate:
		return "compare the tls blocks of both nodes, and see the log of the daemon at " + address
	case Clock:
		return "synchronise both clocks with NTP"
	}
	return "see the log of the daemon at " + address
}
