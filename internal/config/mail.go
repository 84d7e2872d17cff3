package config

import (
	"cmp"
	"fmt"
	"net"
	"net/mail"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// MailTLS says how mail is encrypted on its way to the server.
type MailTLS string

// Encryption of mail.
const (
	// TLSAuto uses STARTTLS if the server offers it, without checking the certificate.
	TLSAuto MailTLS = "auto"
	// TLSRequired: STARTTLS, and the server's certificate is checked.
	TLSRequired MailTLS = "starttls"
	// TLSImplicit: TLS from the start, and the server's certificate is checked.
	TLSImplicit MailTLS = "tls"
	// TLSOff: none.
	TLSOff MailTLS = "off"
)

// Mail has the settings for mail about state changes (keepalived.conf(5), smtp_*).
type Mail struct {
	To   []mail.Address
	From mail.Address // default: keepalived@HOSTNAME
	// Server is HOST:PORT; empty: no mail is sent.
	Server string
	// Timeout limits the connection attempt and each reply. Default 30 s.
	Timeout time.Duration
	HELO    string // default: the host name
	// NoFaults suppresses mail for changes to FAULT.
	NoFaults bool
	TLS      MailTLS
	// User and PasswordFile are the SMTP credentials, if the server requires them.
	User         string
	PasswordFile string
}

// defaultMailPort is that of SMTP (RFC 5321).
const defaultMailPort = "25"

// keywords are those of global_defs. The raft block has the ones that keepalived lacks.
func (m *Mail) keywords() keywords {
	return keywords{
		keyword{name: "notification_email", block: true, many: true, read: m.readTo, text: func() string {
			var to []string
			for _, a := range m.To {
				to = append(to, mailText(a))
			}
			return inBraces(to)
		}}.shownIf(len(m.To) > 0),
		scalar("notification_email_from", &m.From, func(l *loader, n *syntax.Node) (a mail.Address, ok bool) {
			if _, ok = l.value(n, "a mail address"); ok {
				a, ok = l.mailAddress(n, n.Args()[0])
			}
			return a, ok
		}, mailText),
		scalar("smtp_server", &m.Server, (*loader).mailServer, func(server string) string {
			host, port, _ := net.SplitHostPort(server) // it was joined here, or is ""
			return joinWords(host, port)
		}),
		seconds("smtp_connect_timeout", &m.Timeout, "0.001", "4294"),
		word("smtp_helo_name", &m.HELO, "a name"),
		bareFlag("no_email_faults", &m.NoFaults),
	}
}

func (m *Mail) readTo(l *loader, n *syntax.Node) {
	for _, line := range n.Block {
		for _, w := range line.Words {
			if a, ok := l.mailAddress(n, w); ok {
				m.To = append(m.To, a)
			}
		}
	}
}

func (l *loader) mailAddress(n *syntax.Node, w syntax.Word) (mail.Address, bool) {
	if a, err := mail.ParseAddress(w.Text); err == nil {
		return *a, true
	}
	if validNodeID(w.Text) { // keepalived sends to names without a host, too
		return mail.Address{Address: w.Text}, true
	}
	l.warnf(w.Pos, "%s %s: not a mail address, ignored; must be NAME@HOST, or \"Name <NAME@HOST>\"", n.Keyword(), shorten(w.Text))
	return mail.Address{}, false
}

// mailText is a mail address as a word of a file.
func mailText(a mail.Address) string {
	if a.Name == "" {
		return a.Address
	}
	return fmt.Sprintf("\"%s <%s>\"", a.Name, a.Address)
}

// mailServer reads HOST [PORT].
func (l *loader) mailServer(n *syntax.Node) (string, bool) {
	if len(n.Args()) == 0 {
		l.errorf(n.Pos, "smtp_server: missing value; must be a host, and a port if wanted")
		return "", false
	}
	l.noMore(n, 2)
	words := append(texts(n.Args()), defaultMailPort)
	host, port := words[0], words[1]
	if v, err := strconv.ParseUint(port, 10, 16); err != nil || v == 0 {
		l.errorf(n.Pos, "smtp_server %s %s: must be a host and a port between 1 and 65535", shorten(host), shorten(port))
		return "", false
	}
	return net.JoinHostPort(host, port), true
}

// checkMail says why mail that is asked for would not be sent.
func (l *loader) checkMail() {
	m, user := l.cfg.Mail, cmp.Or(l.cfg.Written["raft/smtp_user"], l.cfg.Written["raft/smtp_password_file"])
	if (m.User == "") != (m.PasswordFile == "") {
		l.errorf(user, "smtp_user and smtp_password_file: one of them is missing; must be both or none")
	}
	if m.User != "" && m.TLS == TLSOff {
		l.errorf(user, "smtp_user: with smtp_tls off the password would be sent in clear; must be auto, starttls or tls")
	}
	for _, b := range l.hookBlocks {
		if HasErrors(l.diags) || !b.to.Mail || m.Server != "" && len(m.To) > 0 {
			continue
		}
		l.warnf(b.pos, "smtp_alert: no mail is sent without smtp_server and notification_email in global_defs")
		return
	}
}
