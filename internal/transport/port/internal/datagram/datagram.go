// Package datagram protects datagrams with keys from a TLS connection between the same two processes.
//
// A datagram is a counter of 8 bytes, followed by the message sealed with AES-256-GCM. The counter
// is the nonce. Each direction of each connection has its own key (RFC 5705).
package datagram

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
)

const (
	label                                    = "EXPERIMENTAL raftvip datagram 1"
	keySize, counterSize, nonceSize, tagSize = 32, 8, 12, 16

	// maxDatagram keeps a packet below 1200 bytes, with the headers of IPv6 and UDP.
	maxDatagram = 1150
	// MaxMessage limits a message in bytes.
	MaxMessage = maxDatagram - counterSize - tagSize
)

// An Exporter derives keys from a TLS connection, as tls.ConnectionState does.
type Exporter interface {
	ExportKeyingMaterial(label string, context []byte, length int) ([]byte, error)
}

// A direction is the key and the newest counter of the datagrams that one side sends.
type direction struct {
	aead    cipher.AEAD
	counter uint64
	nonce   [nonceSize]byte
	buffer  [maxDatagram]byte
}

func (d *direction) derive(keys Exporter, sender string) error {
	key, err := keys.ExportKeyingMaterial(label, []byte(sender), keySize)
	if err != nil {
		return fmt.Errorf("derive the %s's datagram key: %w", sender, err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return err
	}
	d.aead, err = cipher.NewGCM(block)
	return err
}

func (d *direction) seal(message []byte) []byte {
	d.counter++
	head := binary.BigEndian.AppendUint64(d.buffer[:0], d.counter)
	copy(d.nonce[:], head)
	return d.aead.Seal(head, d.nonce[:], message, nil)
}

// open decrypts in place. It accepts only a datagram that is newer than all earlier ones, which
// rejects replays. A datagram that was overtaken counts as lost.
func (d *direction) open(datagram []byte) (message []byte, ok bool) {
	if len(datagram) < counterSize {
		return nil, false
	}
	counter, sealed := binary.BigEndian.Uint64(datagram), datagram[counterSize:]
	if counter <= d.counter {
		return nil, false
	}
	copy(d.nonce[:], datagram[:counterSize])
	message, err := d.aead.Open(sealed[:0], d.nonce[:], sealed, nil)
	if err != nil {
		return nil, false
	}
	d.counter = counter
	return message, true
}

// A Conn carries messages over a connected datagram socket. It may lose them.
type Conn struct {
	socket io.ReadWriteCloser
	in     direction

	mu  sync.Mutex
	out direction
}

// New returns a Conn that owns socket. client is true on the side that opened the TLS connection.
// Each side may call New only once for a TLS connection, or nonces would repeat.
func New(socket io.ReadWriteCloser, keys Exporter, client bool) (*Conn, error) {
	self, peer := "server", "client"
	if client {
		self, peer = peer, self
	}
	c := &Conn{socket: socket}
	if err := errors.Join(c.out.derive(keys, self), c.in.derive(keys, peer)); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return c, nil
}

// Send fails only if the Conn is closed. A message that is too long, or that the kernel refuses, is
// lost as if on the network.
func (c *Conn) Send(message []byte) error {
	if len(message) > MaxMessage {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.socket.Write(c.out.seal(message)); errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// Receive returns the next authentic message, which is valid until the next call.
func (c *Conn) Receive() ([]byte, error) {
	for {
		n, err := c.socket.Read(c.in.buffer[:])
		if _, icmp := errors.AsType[syscall.Errno](err); icmp || err == io.EOF {
			continue // anyone can forge an ICMP error or an empty datagram
		}
		if err != nil {
			return nil, err
		}
		if message, ok := c.in.open(c.in.buffer[:n]); ok {
			return message, nil
		}
	}
}

// Close closes the socket.
func (c *Conn) Close() error { return c.socket.Close() }
