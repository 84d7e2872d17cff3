package hook

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	netmail "net/mail"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/wneessen/go-mail"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
)

const (
	// maxMails is how many mails wait for the server.
	maxMails = 100
	// mailPause is the delay before retrying a failed delivery. It doubles each time.
	mailPause = 10 * time.Second
	// mailFor is how long a mail is retried before it is dropped.
	mailFor = time.Hour
)

// A mailer sends mails one after the other.
type mailer struct {
	log      *slog.Logger
	settings func() (m config.Mail, routerID string)
	queue    chan queuedMail
	closed   chan struct{}
	closes   sync.Once
}

// A queuedMail is one mail that waits for delivery.
type queuedMail struct {
	subject, text string
	at            time.Time
}

func newMailer(log *slog.Logger, settings func() (config.Mail, string)) *mailer {
	return &mailer{log: log, settings: settings, queue: make(chan queuedMail, maxMails), closed: make(chan struct{})}
}

// enqueue queues a mail for an event, if that kind of event is mailed. It never blocks.
func (m *mailer) enqueue(e Event, now Present) {
	settings, routerID := m.settings()
	if e.What == string(Fault) && settings.NoFaults {
		return
	}
	if l, ok := composeMail(e, now, routerID, time.Now()); ok {
		m.post(l)
	}
}

// post queues a mail, if the file names a server and a recipient. It never blocks.
func (m *mailer) post(l queuedMail) {
	if settings, _ := m.settings(); settings.Server == "" || len(settings.To) == 0 {
		return
	}
	select {
	case m.queue <- l:
	default:
		m.log.Error("mail is lost: the queue for the SMTP server is full", "subject", l.subject)
	}
}

// composeMail writes a mail. The subject line is keepalived's, because users filter on it.
func composeMail(e Event, now Present, routerID string, at time.Time) (queuedMail, bool) {
	what := map[string]string{Instance: "Instance", Group: "Group"}[e.Kind]
	l := queuedMail{at: at, subject: fmt.Sprintf("[%s] VRRP %s %s - ", routerID, what, e.Name)}
	switch State(e.What) {
	case Master, Backup, Fault:
		l.subject += "Entering " + e.What + " state"
	case Deleted:
		l.subject += "Deleted"
	default:
		return queuedMail{}, false
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s on %s: %s since %s.\n", what, e.Name, routerID, e.What, at.Format(time.RFC3339))
	if now.Reason != "" {
		fmt.Fprintf(&b, "Reason: %s\n", display.Line(script.WithoutOutput(display.WithoutQueries(now.Reason))))
	}
	for _, a := range now.Addresses {
		fmt.Fprintf(&b, "Address: %s\n", a)
	}
	l.text = b.String()
	return l, true
}

// close stops accepting mail. Queued mail is still sent.
func (m *mailer) close() { m.closes.Do(func() { close(m.closed) }) }

// run sends queued mail until the mailer is closed and the queue is empty, or ctx ends.
func (m *mailer) run(ctx context.Context) {
	for {
		select {
		case l := <-m.queue:
			m.deliver(ctx, l)
			continue
		default:
		}
		select {
		case l := <-m.queue:
			m.deliver(ctx, l)
		case <-m.closed:
			if len(m.queue) == 0 { // a mail may have come just before the close
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// deliver sends a mail and retries while the server fails. The failure that the mail reports is
// often the reason why the server is unreachable.
func (m *mailer) deliver(ctx context.Context, l queuedMail) {
	var retry []netmail.Address // nil in the first attempt
	for pause := mailPause; ; pause *= 2 {
		settings, _ := m.settings()
		if retry != nil {
			settings.To = retry
		}
		var err error
		if retry, err = m.attempt(ctx, settings, l); err == nil {
			return
		}
		if ctx.Err() != nil || time.Since(l.at)+pause > mailFor {
			m.log.Error("mail is lost", "subject", l.subject, "error", err)
			return
		}
		m.log.Warn("mail not sent, trying again", "subject", l.subject, "error", err, "pause", pause)
		select {
		case <-time.After(pause):
		case <-m.closed:
			m.log.Error("mail is lost", "subject", l.subject, "error", err)
			return
		case <-ctx.Done():
		}
	}
}

// attempt sends a mail once. It returns the recipients for whom a retry may help, with the reason.
func (m *mailer) attempt(ctx context.Context, settings config.Mail, l queuedMail) (retry []netmail.Address, err error) {
	err = send(ctx, settings, l)
	refused, ok := errors.AsType[*mail.SendError](err)
	switch {
	case err == nil:
		m.log.Info("mail sent", "subject", l.subject)
		return nil, nil
	case ok && refused.Reason == mail.ErrSMTPRcptTo && len(settings.To) > 1:
		// The library sends to no recipient if the server refuses one, so each gets a mail of their own.
		var errs []error
		for _, to := range settings.To {
			one := settings
			one.To = []netmail.Address{to}
			again, err := m.attempt(ctx, one, l)
			retry, errs = append(retry, again...), append(errs, err)
		}
		return retry, errors.Join(errs...)
	case ok && !refused.IsTemp() && refused.ErrorCode() >= 500:
		m.log.Error("mail is lost", "subject", l.subject, "error", err)
		return nil, nil
	}
	return settings.To, err
}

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
	sending, done := context.WithCancel(ctx)
	defer done()
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		if m.TLS == config.TLSImplicit {
			conn, err = (&tls.Dialer{Config: security}).DialContext(ctx, network, address)
		} else {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
		}
		if err == nil {
			context.AfterFunc(sending, func() { conn.Close() }) // also ends the wait for the greeting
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
	if err != nil {
		return fmt.Errorf("connect to %s: %w", m.Server, err)
	}
	// The library also reports a failure of the RSET that follows an accepted mail.
	if err := client.SendWithSMTPClient(session, msg); err != nil && !msg.IsDelivered() {
		return err
	}
	_ = client.CloseWithSMTPClient(session) // the server has already accepted the mail
	return nil
}
