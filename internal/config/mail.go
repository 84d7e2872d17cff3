package config

import (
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

func (l *loader) mailStatements(known map[string]statement) {
	m := &l.cfg.Mail
	address := func(n *syntax.Node, w syntax.Word) (mail.Address, bool) {
		a, err := mail.ParseAddress(w.Text)
		if err != nil {
			// keepalived sends to names without a host, too.
			if validNodeID(w.Text) {
				return mail.Address{Address: w.Text}, true
			}
			l.warnf(w.Pos, "%s %s: not a mail address, ignored; must be NAME@HOST, or \"Name <NAME@HOST>\"", n.Keyword(), shorten(w.Text))
			return mail.Address{}, false
		}
		return *a, true
	}
	known["notification_email"] = statement{block: true, many: true, read: func(n *syntax.Node) {
		for _, line := range n.Block {
			for _, w := range line.Words {
				if a, ok := address(n, w); ok {
					m.To = append(m.To, a)
				}
			}
		}
	}}
	known["notification_email_from"] = statement{read: func(n *syntax.Node) {
		if _, ok := l.value(n, "a mail address"); ok {
			if a, ok := address(n, n.Args()[0]); ok {
				m.From = a
			}
		}
	}}
	known["smtp_server"] = statement{read: func(n *syntax.Node) {
		args := n.Args()
		if len(args) == 0 {
			l.errorf(n.Pos, "smtp_server: missing value; must be a host, and a port if wanted")
			return
		}
		l.noMore(n, 2)
		host, port := args[0].Text, defaultMailPort
		if len(args) > 1 {
			port = args[1].Text
		}
		if v, err := strconv.ParseUint(port, 10, 16); err != nil || v == 0 {
			l.errorf(n.Pos, "smtp_server %s %s: must be a host and a port between 1 and 65535", shorten(host), shorten(port))
			return
		}
		m.Server = net.JoinHostPort(host, port)
	}}
	known["smtp_connect_timeout"] = statement{read: l.setSeconds(&m.Timeout, "0.001", "4294")}
	known["smtp_helo_name"] = statement{read: func(n *syntax.Node) {
		if v, ok := l.value(n, "a name"); ok {
			m.HELO = v
		}
	}}
	known["smtp_alert"] = l.choice(&l.mailAll)
	known["smtp_alert_vrrp"] = l.choice(&l.mailVRRP)
	known["no_email_faults"] = statement{read: l.setBareFlag(&m.NoFaults)}
}

// raftMailStatements adds the mail keywords that keepalived does not have.
func (l *loader) raftMailStatements(known map[string]statement) {
	m := &l.cfg.Mail
	known["smtp_tls"] = statement{read: func(n *syntax.Node) {
		const allowed = "auto, starttls, tls or off"
		v, ok := l.value(n, allowed)
		switch t := MailTLS(v); {
		case !ok:
		case t == TLSAuto, t == TLSRequired, t == TLSImplicit, t == TLSOff:
			m.TLS = t
		default:
			l.errorf(n.Pos, "smtp_tls %s: must be %s", shorten(v), allowed)
		}
	}}
	known["smtp_user"] = statement{read: func(n *syntax.Node) {
		if v, ok := l.value(n, "a name"); ok {
			m.User = v
			l.mailUser = n.Pos
		}
	}}
	known["smtp_password_file"] = statement{read: func(n *syntax.Node) {
		l.setPath(&m.PasswordFile)(n)
		if l.mailUser == (Pos{}) {
			l.mailUser = n.Pos
		}
	}}
}

// checkMail says why mail that is asked for would not be sent.
func (l *loader) checkMail() {
	m := l.cfg.Mail
	if (m.User == "") != (m.PasswordFile == "") {
		l.errorf(l.mailUser, "smtp_user and smtp_password_file: one of them is missing; must be both or none")
	}
	if m.User != "" && m.TLS == TLSOff {
		l.errorf(l.mailUser, "smtp_user: with smtp_tls off the password would be sent in clear; must be auto, starttls or tls")
	}
	for _, b := range l.hookBlocks {
		if HasErrors(l.diags) || !b.to.Mail || m.Server != "" && len(m.To) > 0 {
			continue
		}
		l.warnf(b.pos, "smtp_alert: no mail is sent without smtp_server and notification_email in global_defs")
		return
	}
}
