package alerts

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/log"
	"github.com/wneessen/go-mail/smtp"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
)

// byMail is the email channel. Each recipient gets a separate email with the subscribed alerts.
var byMail = channel{
	name:  "mail",
	ready: func(o *Sender) bool { return o.mails() },
	to:    recipients,
	connect: func(ctx context.Context, s *state.State) (sendFunc, func(), error) {
		c, err := dial(ctx, SenderOf(s))
		if err != nil {
			return nil, nil, err
		}
		return c.toUser, c.close, nil
	},
}

// mailConn is a connection to an SMTP server. It also acts as the mail library's logger, which lets
// it track the commands and name the failed step in errors.
type mailConn struct {
	*mail.Client
	sender *Sender
	conn   net.Conn
	smtp   *smtp.Client
	steps  []string // the steps started so far; the last is in progress
}

// dial connects and logs in. It returns the mailConn even on error, so that the caller can read its
// steps. Canceling ctx closes the connection.
func dial(ctx context.Context, o *Sender) (*mailConn, error) {
	p := &mailConn{sender: o, steps: []string{"connect"}}
	secure, err := o.tlsConfig()
	if err != nil {
		return p, err
	}
	options := []mail.Option{
		mail.WithPort(o.port()), mail.WithTimeout(sendTimeout), mail.WithTLSConfig(secure), mail.WithDebugLog(), mail.WithLogger(p),
		mail.WithTLSPolicy(map[string]mail.TLSPolicy{plain: mail.NoTLS, startTLS: mail.TLSMandatory, onlyTLS: mail.TLSOpportunistic, opportunisticTLS: mail.TLSOpportunistic}[o.mode()]),
		mail.WithDialContextFunc(func(within context.Context, network, address string) (net.Conn, error) {
			c, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(within, network, address)
			if err != nil {
				return nil, err
			}
			context.AfterFunc(ctx, func() { _ = c.Close() }) // interrupts I/O with a hung server
			p.conn = &bounded{Conn: c, left: maxReplyBytes}
			if o.mode() != onlyTLS {
				p.begin("get its greeting")
				return p.conn, nil
			}
			p.begin("begin TLS")
			t := tls.Client(p.conn, secure)
			if err := t.HandshakeContext(within); err != nil {
				return nil, err
			}
			p.begin("get its greeting")
			return t, nil
		}),
	}
	if o.Username != "" {
		options = append(options, mail.WithSMTPAuth(mail.SMTPAuthAutoDiscover), mail.WithUsername(o.Username), mail.WithPassword(o.Password))
	}
	if p.Client, err = mail.NewClient(o.Host, options...); err != nil {
		return p, p.failed(err)
	}
	if p.smtp, err = p.DialToSMTPClientWithContext(ctx); err != nil {
		p.close()
		return p, p.failed(err)
	}
	return p, nil
}

func (p *mailConn) close() {
	if p.smtp != nil {
		_ = p.smtp.Quit() // a failure no longer affects delivery
	}
	if p.conn != nil {
		_ = p.conn.Close() // likewise
	}
}

// Debugf implements log.Logger. It records the step to which an outgoing command belongs.
func (p *mailConn) Debugf(l log.Log) {
	if l.Direction != log.DirClientToServer {
		return
	}
	words := strings.Fields(fmt.Sprintf(l.Format, l.Messages...))
	if len(words) == 0 {
		return
	}
	if step := stepOfCommand[strings.ToUpper(words[0])]; step != "" {
		p.begin(step)
	}
}

// stepOfCommand maps SMTP commands to step names. "<SMTP" begins the placeholder that the library
// logs instead of credentials.
var stepOfCommand = map[string]string{"EHLO": "greet", "HELO": "greet", "STARTTLS": "begin TLS", "AUTH": "log in", "<SMTP": "log in", "MAIL": "name the sender", "RCPT": "name the recipient", "DATA": "hand over the mail"}

func (p *mailConn) begin(step string) {
	if !slices.Contains(p.steps, step) {
		p.steps = append(p.steps, step)
	}
}

// maxReplyBytes limits the total size of a mail server's replies on one connection.
const maxReplyBytes = 1 << 20

// bounded is a connection whose reads fail after a number of bytes.
type bounded struct {
	net.Conn
	left int
}

func (b *bounded) Read(to []byte) (int, error) {
	if b.left <= 0 {
		return 0, errors.New("the server's replies exceed the size limit")
	}
	n, err := b.Conn.Read(to[:min(len(to), b.left)])
	b.left -= n
	return n, err
}

// Infof implements log.Logger like Debugf.
func (p *mailConn) Infof(l log.Log) { p.Debugf(l) }

// Warnf implements log.Logger like Debugf.
func (p *mailConn) Warnf(l log.Log) { p.Debugf(l) }

// Errorf implements log.Logger like Debugf.
func (p *mailConn) Errorf(l log.Log) { p.Debugf(l) }

// failed adds the server's address and the current step to an error.
func (p *mailConn) failed(err error) error {
	where := fmt.Sprintf("mail server %s: cannot %s", net.JoinHostPort(p.sender.Host, fmt.Sprint(p.sender.port())), p.steps[len(p.steps)-1])
	// ErrClosed is a timeout too: the connection is closed when its context expires.
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.DeadlineExceeded) {
		return errors.New(where + ": timed out")
	}
	if untrusted := new(tls.CertificateVerificationError); errors.As(err, &untrusted) {
		return fmt.Errorf("%s: %.120v. Set smtp_ca_cert to its certificate or CA, or smtp_tls_mode to none", where, untrusted.Err)
	}
	text, _, _ := strings.Cut(err.Error(), ", affected ") // drop the list of recipients
	return &sendError{where + ": " + text, err}
}

// sendError wraps an error of the mail library with a shorter text.
type sendError struct {
	text string
	why  error
}

func (u *sendError) Error() string { return u.text }
func (u *sendError) Unwrap() error { return u.why }

// toUser emails a user those alerts of a message to which the user subscribes.
func (p *mailConn) toUser(_ context.Context, s *state.State, m *message, to int) error {
	u := s.Cluster.UserByID(to)
	if u == nil {
		return nil
	}
	lines := linesFor(s, u, m.Lines)
	if lines == nil {
		return nil // the user has unsubscribed meanwhile
	}
	subject, text := composeFor(s, lines)
	return p.write(s.Cluster.Name, u.Email, m.ID+"-"+fmt.Sprint(to), subject, text)
}

// write sends one email. Names from alerts appear only in the subject and the body, which the
// library encodes, so they cannot inject headers.
func (p *mailConn) write(cluster, to, id, subject, text string) error {
	m := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(m.From(p.sender.from(cluster)), m.To(to)); err != nil {
		return &permanentError{fmt.Errorf("%s: %w", events.Line(to), err)}
	}
	m.Subject(events.Line(subject))
	m.SetDate()
	m.SetMessageIDWithValue(id + "@" + cluster)
	m.SetGenHeader("Auto-Submitted", "auto-generated") // suppresses out-of-office replies
	m.SetBodyString(mail.TypeTextPlain, text)
	err := p.SendWithSMTPClient(p.smtp, m)
	if err == nil || m.IsDelivered() {
		return nil
	}
	err = p.failed(err)
	if refused := new(mail.SendError); errors.As(err, &refused) && !refused.IsTemp() && refused.ErrorCode() >= 500 {
		return &permanentError{err}
	}
	return err
}
