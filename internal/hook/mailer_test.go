package hook

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/mail"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A mailServer is a small SMTP server (RFC 5321). It gives each mail to mails, as all that
// the client has said.
type mailServer struct {
	addr    string
	mails   chan string
	refuses string // answer to MAIL FROM, or ""
	hangsUp bool   // after it has accepted a mail
	tls     *tls.Config
}

func newMailServer(t *testing.T, change func(*mailServer)) *mailServer {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	s := &mailServer{addr: ln.Addr().String(), mails: make(chan string, 10)}
	if change != nil {
		change(s)
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go s.serve(conn)
		}
	}()
	return s
}

func (s *mailServer) serve(conn net.Conn) {
	defer conn.Close()
	var said strings.Builder
	in := bufio.NewReader(conn)
	answer := func(text string) { fmt.Fprintf(conn, "%s\r\n", text) }
	answer("220 test ESMTP")
	for data := false; ; {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		said.WriteString(line)
		switch command := strings.ToUpper(strings.Fields(line + " -")[0]); {
		case data:
			if line == ".\r\n" {
				data = false
				s.mails <- said.String()
				answer("250 taken")
			}
			if !data && s.hangsUp {
				return
			}
		case command == "EHLO":
			if _, encrypted := conn.(*tls.Conn); s.tls != nil && !encrypted {
				answer("250-test\r\n250 STARTTLS")
			} else {
				answer("250-test\r\n250 AUTH NTLM PLAIN")
			}
		case command == "STARTTLS":
			answer("220 go")
			conn = tls.Server(conn, s.tls)
			in = bufio.NewReader(conn)
		case strings.HasPrefix(line, "AUTH NTLM"): // a server may offer it without having the account's hash; go-mail 0.8 prefers it
			answer("535 authentication failed")
		case command == "AUTH":
			answer("235 welcome")
		case command == "MAIL" && s.refuses != "":
			answer(s.refuses)
		case command == "RCPT" && strings.Contains(line, "gone@"):
			answer("550 no such user")
		case command == "RSET":
			said.Reset()
			answer("250 fine")
		case command == "DATA":
			data = true
			answer("354 go")
		case command == "QUIT":
			answer("221 bye")
			return
		default:
			answer("250 fine")
		}
	}
}

func mailTo(server string) config.Mail {
	m := config.Default("lb1").Mail
	m.Server, m.Timeout = server, 5*time.Second
	m.To = []mail.Address{{Address: "ops@example.com"}, {Name: "Zweite", Address: "two@example.com"}}
	return m
}

func master(priority int) (Event, Present) {
	p := Present{Subject: Subject{Instance, "VI_1"}, State: Master, Priority: priority, Reason: "lb2 is stopping", Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.50/24")}}
	return Event{p.Subject, string(p.State), p.Priority}, p
}

func startMailer(t *testing.T, m config.Mail) *mailer {
	t.Helper()
	out := newMailer(testutil.Logger(t, "lb1"), func() (config.Mail, string) { return m, "lb1" })
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); out.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		select {
		case <-ended:
		case <-time.After(testTimeout):
			t.Error("the mailer does not end")
		}
	})
	return out
}

func oneMail(t *testing.T, s *mailServer, has ...string) {
	t.Helper()
	select {
	case got := <-s.mails:
		for _, want := range has {
			if !strings.Contains(got, want) {
				t.Errorf("%q is not in\n%s", want, got)
			}
		}
	case <-time.After(testTimeout):
		t.Fatal("no mail arrives")
	}
}

// The subject, sender and recipients are those of keepalived 2.2.7.
func TestMailMatchesKeepalived(t *testing.T) {
	s := newMailServer(t, nil)
	m := startMailer(t, mailTo(s.addr))
	m.enqueue(master(100))
	oneMail(t, s, "EHLO lb1\r\n", "MAIL FROM:<keepalived@lb1>", "RCPT TO:<ops@example.com>", "RCPT TO:<two@example.com>",
		"Subject: [lb1] VRRP Instance VI_1 - Entering MASTER state\r\n", "\"Zweite\" <two@example.com>", "lb2 is stopping", "10.0.0.50/24")
}

func TestMailSubjectForEachState(t *testing.T) {
	for _, c := range []struct{ kind, what, want string }{
		{Instance, "MASTER", "[lb1] VRRP Instance X - Entering MASTER state"},
		{Instance, "BACKUP", "[lb1] VRRP Instance X - Entering BACKUP state"},
		{Instance, "FAULT", "[lb1] VRRP Instance X - Entering FAULT state"},
		{Instance, "DELETED", "[lb1] VRRP Instance X - Deleted"},
		{Instance, "STOP", ""},
		{Instance, lowerPriority, ""},
		{Instance, "MASTER" + priorityChange, ""},
		{Group, "MASTER", "[lb1] VRRP Group X - Entering MASTER state"},
	} {
		l, ok := composeMail(Event{Subject{c.kind, "X"}, c.what, 1}, Present{}, "lb1", time.Now())
		if ok != (c.want != "") || ok && l.subject != c.want {
			t.Errorf("%s %s: %q", c.kind, c.what, l.subject)
		}
	}
}

func TestMailOmitsTheOutputOfACheck(t *testing.T) {
	const failure = "script chk failed (exited with status 1)"
	l, _ := composeMail(Event{Subject{Instance, "X"}, "FAULT", 1}, Present{Reason: failure + ": login failed with password made-up"}, "lb1", time.Now())
	if !strings.HasSuffix(l.text, "Reason: "+failure+"\n") {
		t.Errorf("the mail is %q, want only the reason %q", l.text, failure)
	}
}

// trusted is a certificate that this machine takes for that of 127.0.0.1.
var trusted *tls.Config

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "raftvip-hook-")
		if err != nil {
			panic(err)
		}
		defer os.RemoveAll(dir)
		trusted = certificate()
		path := filepath.Join(dir, "roots.pem")
		block := &pem.Block{Type: "CERTIFICATE", Bytes: trusted.Certificates[0].Certificate[0]}
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			panic(err)
		}
		os.Setenv("SSL_CERT_FILE", path) // read once, when a certificate is first checked
		return m.Run()
	}())
}

func certificate() *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

// Mail is encrypted where the server can, whoever it is; a password is only for one whose
// certificate is right.
func TestMailUsesTLSAndProtectsThePassword(t *testing.T) {
	unknown := newMailServer(t, func(s *mailServer) { s.tls = certificate() })
	known := newMailServer(t, func(s *mailServer) { s.tls = trusted })
	clear := newMailServer(t, nil)
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("swordfish\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	auth := "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00me\x00swordfish"))
	for _, c := range []struct {
		name   string
		server *mailServer
		tls    config.MailTLS
		user   string
		says   string // "": no mail is sent
	}{
		{"any server", unknown, config.TLSAuto, "", "STARTTLS\r\n"},
		{"a server that cannot", clear, config.TLSAuto, "", "MAIL FROM"},
		{"off", known, config.TLSOff, "", "EHLO lb1\r\nMAIL FROM"},
		{"required", known, config.TLSRequired, "", "STARTTLS\r\n"},
		{"required, of an unknown server", unknown, config.TLSRequired, "", ""},
		{"required, of one that cannot", clear, config.TLSRequired, "", ""},
		{"from the start, of one that does not", clear, config.TLSImplicit, "", ""},
		{"a password", known, config.TLSAuto, "me", auth},
		{"a password for an unknown server", unknown, config.TLSAuto, "me", ""},
		{"a password in clear", clear, config.TLSAuto, "me", ""},
	} {
		settings := mailTo(c.server.addr)
		settings.TLS, settings.User, settings.PasswordFile = c.tls, c.user, password
		settings.Timeout = testTimeout
		if c.says == "" {
			settings.Timeout = time.Second // a refusal may be a timeout
		}
		e, now := master(100)
		l, _ := composeMail(e, now, "lb1", time.Now())
		err := send(t.Context(), settings, l)
		switch {
		case c.says != "" && err != nil:
			t.Errorf("%s: %v", c.name, err)
		case c.says != "":
			oneMail(t, c.server, c.says)
		case err == nil || len(c.server.mails) > 0:
			t.Errorf("%s: a mail was sent", c.name)
		}
	}
}

// A server that takes connections and says nothing holds up nobody, and is given up.
func TestHangingMailServerBlocksNothing(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	settings := mailTo(ln.Addr().String())
	settings.Timeout = 50 * time.Millisecond
	e, now := master(100)
	l, _ := composeMail(e, now, "lb1", time.Now())
	if err := send(t.Context(), settings, l); err == nil {
		t.Error("a mail was sent to nobody")
	}
	settings.Timeout = time.Hour
	m := startMailer(t, settings) // its end is waited for
	begin := time.Now()
	for range 10 * maxMails {
		m.enqueue(e, now)
	}
	if took := time.Since(begin); took > testTimeout {
		t.Errorf("telling took %v", took)
	}
}

func TestRefusedMailIsDropped(t *testing.T) {
	s := newMailServer(t, func(s *mailServer) { s.refuses = "550 not you" })
	m := startMailer(t, mailTo(s.addr))
	m.enqueue(master(100))
	m.close()
	for end := time.Now().Add(testTimeout); len(m.queue) > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("a mail that is refused is kept")
		}
	}
}

func TestAcceptedMailIsNotSentAgain(t *testing.T) {
	s := newMailServer(t, func(s *mailServer) { s.hangsUp = true })
	m := newMailer(slog.New(slog.DiscardHandler), nil)
	if retry, err := m.attempt(t.Context(), mailTo(s.addr), queuedMail{subject: "failover", at: time.Now()}); retry != nil || err != nil {
		t.Errorf("attempt = %v, %v; want no retry", retry, err)
	}
	oneMail(t, s, "failover")
}

// The mail and the close can both arrive just before the loop waits.
func TestMailJustBeforeTheCloseIsTried(t *testing.T) {
	settings := mailTo("no port")
	for round := range 20_000 {
		m := newMailer(slog.New(slog.DiscardHandler), func() (config.Mail, string) { return settings, "lb1" })
		var running sync.WaitGroup
		var started atomic.Bool
		running.Go(func() { started.Store(true); m.run(t.Context()) })
		for !started.Load() {
			runtime.Gosched()
		}
		m.queue <- queuedMail{}
		m.close()
		running.Wait()
		if len(m.queue) > 0 {
			t.Fatalf("round %d: run has returned without trying a queued mail", round)
		}
	}
}

// A recipient whom the server refuses must not cost the others their mail.
func TestMailWithARefusedRecipient(t *testing.T) {
	s := newMailServer(t, nil)
	settings := mailTo(s.addr)
	settings.To = slices.Insert(settings.To, 1, mail.Address{Address: "gone@example.com"})
	startMailer(t, settings).queue <- queuedMail{subject: "failover", at: time.Now()}
	oneMail(t, s, "RCPT TO:<ops@example.com>", "failover")
	oneMail(t, s, "RCPT TO:<two@example.com>", "failover")
}

func TestHangingMailServerDelaysAStopWithinALimit(t *testing.T) {
	testutil.Long(t)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	b := newBench(t, at(0, 0), func(c *config.Config) {
		c.Mail = mailTo(ln.Addr().String())
		c.Mail.Timeout = stopbudget.Hooks * 3 / 4
	})
	for range 3 {
		b.mailer.enqueue(master(100))
	}
	if took := b.end(); took > stopbudget.Hooks*3/2 {
		t.Errorf("the stop took %v, want about %v", took, stopbudget.Hooks)
	}
}
