package port

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

// FuzzStreams: whatever a member writes on the connection for all groups, its streams end with it.
func FuzzStreams(f *testing.F) {
	authority, err := pki.NewAuthority(pki.NewSecret())
	if err != nil {
		f.Fatal(err)
	}
	credentials := pki.NewCredentials(authority, "a", nil)
	ln, err := net.Listen("tcp", "127.0.0.1:0") // only gives the port its address
	if err != nil {
		f.Fatal(err)
	}
	defer ln.Close()
	var name bytes.Buffer
	if err := WriteGroup(&name, "g1"); err != nil {
		f.Fatal(err)
	}
	// Frames of yamux's spec.md: version, type, flags, stream, length.
	open := func(stream, length byte) []byte { return []byte{0, 0, 0, 1, 0, 0, 0, stream, 0, 0, 0, length} }
	f.Add(append(open(1, byte(name.Len())), name.Bytes()...))
	var unnamed []byte
	for i := range byte(2 * maxUnnamed) {
		unnamed = append(unnamed, open(2*i+1, 0)...)
	}
	f.Add(unnamed)
	f.Fuzz(func(t *testing.T, frames []byte) {
		p := New(ln, credentials, slog.New(slog.DiscardHandler),
			func(string, string) error { return nil }, func(string) string { return "" }, func(netip.Addr) bool { return true })
		here, there := net.Pipe()
		ended := make(chan struct{})
		go io.Copy(io.Discard, there)
		go func() { p.carry(&Conn{Conn: here, port: p, Peer: "b"}); close(ended) }()
		_, _ = there.Write(frames) // a frame that is none ends the connection
		there.Close()
		select {
		case <-ended:
		case <-time.After(time.Minute):
			t.Fatal("the streams outlive their connection")
		}
	})
}
