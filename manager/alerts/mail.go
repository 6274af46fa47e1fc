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

// byMail is the way of mails: each reader gets one of his own, with what he wants to know.
var byMail = way{
	name:  "mail",
	ready: func(o *Sender) bool { return o.mails() },
	to:    readers,
	connect: func(ctx context.Context, s *state.State) (sending, func(), error) {
		c, err := dial(ctx, SenderOf(s))
		if err != nil {
			return nil, nil, err
		}
		return c.toUser, c.close, nil
	},
}

// post is a connection to a mail server. Its log says what was last asked of the server, and so which step fails.
type post struct {
	*mail.Client
	sender *Sender
	conn   net.Conn
	smtp   *smtp.Client
	steps  []string // that were begun: the last one is under way
}

// dial connects and logs in. With an error it returns how far it came.
// It ends with ctx, as does all that follows on the connection.
func dial(ctx context.Context, o *Sender) (*post, error) {
	p := &post{sender: o, steps: []string{"connect"}}
	secure, err := o.tlsConfig()
	if err != nil {
		return p, err
	}
	options := []mail.Option{
		mail.WithPort(o.port()), mail.WithTimeout(sendsIn), mail.WithTLSConfig(secure), mail.WithDebugLog(), mail.WithLogger(p),
		mail.WithTLSPolicy(map[string]mail.TLSPolicy{plain: mail.NoTLS, startTLS: mail.TLSMandatory, onlyTLS: mail.TLSOpportunistic, ifThere: mail.TLSOpportunistic}[o.mode()]),
		mail.WithDialContextFunc(func(within context.Context, network, address string) (net.Conn, error) {
			c, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(within, network, address)
			if err != nil {
				return nil, err
			}
			context.AfterFunc(ctx, func() { _ = c.Close() }) // a server that hangs holds nobody up
			p.conn = &bounded{Conn: c, left: mostAnswers}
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

// close ends the connection.
func (p *post) close() {
	if p.smtp != nil {
		_ = p.smtp.Quit() // all is said
	}
	if p.conn != nil {
		_ = p.conn.Close() // likewise
	}
}

// Debugf notes what the server is asked: see log.Logger.
func (p *post) Debugf(l log.Log) {
	if l.Direction != log.DirClientToServer {
		return
	}
	words := strings.Fields(fmt.Sprintf(l.Format, l.Messages...))
	if len(words) == 0 {
		return
	}
	if step := asked[strings.ToUpper(words[0])]; step != "" {
		p.begin(step)
	}
}

// asked are steps by what the server is asked. What logs in isn't in the log.
var asked = map[string]string{"EHLO": "greet", "HELO": "greet", "STARTTLS": "begin TLS", "AUTH": "log in", "<SMTP": "log in", "MAIL": "name the sender", "RCPT": "name the recipient", "DATA": "hand over the mail"}

func (p *post) begin(step string) {
	if !slices.Contains(p.steps, step) {
		p.steps = append(p.steps, step)
	}
}

// mostAnswers is how many bytes a mail server may say in all.
const mostAnswers = 1 << 20

// bounded is a connection on which only so much can come.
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

// Infof is Debugf.
func (p *post) Infof(l log.Log) { p.Debugf(l) }

// Warnf is Debugf.
func (p *post) Warnf(l log.Log) { p.Debugf(l) }

// Errorf is Debugf.
func (p *post) Errorf(l log.Log) { p.Debugf(l) }

// failed says which step fails.
func (p *post) failed(err error) error {
	where := fmt.Sprintf("mail server %s: cannot %s", net.JoinHostPort(p.sender.Host, fmt.Sprint(p.sender.port())), p.steps[len(p.steps)-1])
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.DeadlineExceeded) { // it was closed as it was late
		return errors.New(where + ": timed out")
	}
	if untrusted := new(tls.CertificateVerificationError); errors.As(err, &untrusted) {
		return fmt.Errorf("%s: %.120v. Set smtp_ca_cert to its certificate or CA, or smtp_tls_mode to none", where, untrusted.Err)
	}
	text, _, _ := strings.Cut(err.Error(), ", affected ") // who gets the mail is known
	return &unsent{where + ": " + text, err}
}

// unsent is an error of the library in fewer words.
type unsent struct {
	text string
	why  error
}

func (u *unsent) Error() string { return u.text }
func (u *unsent) Unwrap() error { return u.why }

// toUser sends somebody what he wants to know of a message.
func (p *post) toUser(_ context.Context, s *state.State, m *message, to int) error {
	u := s.Cluster.UserByID(to)
	if u == nil {
		return nil
	}
	lines := linesFor(s, u, m.Lines)
	if lines == nil {
		return nil // he doesn't want it any more
	}
	subject, text := composeFor(s, lines)
	return p.write(s.Cluster.Name, u.Email, m.ID+"-"+fmt.Sprint(to), subject, text)
}

// write sends a mail. What people have named is in its text and subject only, which the library encodes.
func (p *post) write(cluster, to, id, subject, text string) error {
	m := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(m.From(p.sender.from(cluster)), m.To(to)); err != nil {
		return &final{fmt.Errorf("%s: %w", events.Line(to), err)}
	}
	m.Subject(events.Line(subject))
	m.SetDate()
	m.SetMessageIDWithValue(id + "@" + cluster)
	m.SetGenHeader("Auto-Submitted", "auto-generated") // nobody's absence note comes back
	m.SetBodyString(mail.TypeTextPlain, text)
	err := p.SendWithSMTPClient(p.smtp, m)
	if err == nil || m.IsDelivered() {
		return nil
	}
	err = p.failed(err)
	if refused := new(mail.SendError); errors.As(err, &refused) && !refused.IsTemp() && refused.ErrorCode() >= 500 {
		return &final{err}
	}
	return err
}
