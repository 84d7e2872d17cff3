package hook

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"github.com/raftvip/raftvip/internal/config"
)

// send hands a mail to the server. Each step of it is bounded by the timeout.
func send(ctx context.Context, m config.Mail, l queuedMail) error {
	host, portText, err := net.SplitHostPort(m.Server)
	if err != nil {
		return fmt.Errorf("smtp_server: %w", err)
	}
	port, err := strconv.Atoi(portText)
	if err != nil {
		return fmt.Errorf("smtp_server: %w", err)
	}
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	msg.FromMailAddress(&m.From)
	for _, to := range m.To {
		msg.AddToMailAddress(&to)
	}
	msg.Subject(l.subject)
	msg.SetDateWithValue(l.at)
	msg.SetGenHeader(mail.HeaderXMailer, "raftvip")
	msg.SetBodyString(mail.TypeTextPlain, l.text)

	security := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	policy := mail.TLSOpportunistic
	switch {
	case m.TLS == config.TLSOff:
		policy = mail.NoTLS
	case m.TLS == config.TLSRequired, m.TLS == config.TLSAuto && m.User != "":
		policy = mail.TLSMandatory // send a password only to a verified server
	case m.TLS == config.TLSAuto:
		security.InsecureSkipVerify = true // better than in clear, as between mail servers (RFC 7435)
	}
	// The library does not close the connection after an error.
	var conn net.Conn
	dial := func(ctx context.Context, network, address string) (c net.Conn, err error) {
		if m.TLS == config.TLSImplicit {
			conn, err = (&tls.Dialer{Config: security}).DialContext(ctx, network, address)
		} else {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
		}
		return conn, err
	}
	options := []mail.Option{
		mail.WithPort(port), mail.WithTimeout(m.Timeout), mail.WithHELO(m.HELO), mail.WithTLSPolicy(policy),
		mail.WithTLSConfig(security), mail.WithDialContextFunc(dial), mail.WithoutNoop(),
	}
	if m.User != "" {
		password, err := os.ReadFile(m.PasswordFile)
		if err != nil {
			return fmt.Errorf("smtp_password_file: %w", err)
		}
		options = append(options, mail.WithSMTPAuth(mail.SMTPAuthAutoDiscover), mail.WithUsername(m.User), mail.WithPassword(strings.TrimRight(string(password), "\r\n")))
	}
	client, err := mail.NewClient(host, options...)
	if err != nil {
		return err
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if conn != nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
	}
	if err != nil {
		return fmt.Errorf("connect to %s: %w", m.Server, err)
	}
	if err := client.SendWithSMTPClient(session, msg); err != nil {
		return err
	}
	_ = client.CloseWithSMTPClient(session) // the server has already accepted the mail
	return nil
}
