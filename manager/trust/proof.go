package trust

import (
	"crypto/tls"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/quorate/quorate/manager/state"
)

// Two sides prove a password to each other by SCRAM-SHA-256-PLUS. A user may have several, and the one who types one doesn't know which it is: so the
// same is proved for each at once, message by message, and one is right. To try one after the other would be a wrong password each time, and names
// are locked after some. Each message is a list; a side that knows one password only sends and reads the first.

// binding ties a proof to one TLS connection: somebody in between, with connections of his own to both sides, can't pass it on.
func binding(c *tls.ConnectionState) (scram.ChannelBinding, error) {
	if c == nil || c.Version < tls.VersionTLS13 {
		return scram.ChannelBinding{}, errors.New("the connection needs TLS 1.3")
	}
	return scram.NewTLSExporterBinding(c)
}

// talk is one side of a proof.
type talk interface {
	Step(message string) (string, error)
	Valid() bool
}

// steps answers messages. Where one isn't understood, or there is none, the answer is "".
func steps[T talk](all []T, messages []string) []string {
	answers := make([]string, min(len(all), len(messages)))
	for i := range answers {
		if messages[i] != "" {
			if answer, err := all[i].Step(messages[i]); err == nil {
				answers[i] = answer
			}
		}
	}
	return answers
}

// Claim is a password that somebody proves to have.
type Claim struct{ talks []*scram.ClientConversation }

// Prove begins to prove a password, with the first messages to send. The proof is only good on this connection.
func Prove(user, password string, c *tls.ConnectionState) (*Claim, []string, error) {
	bound, err := binding(c)
	if err != nil {
		return nil, nil, err
	}
	claim, first := &Claim{}, make([]string, state.MostPasswords)
	for i := range first {
		client, err := scram.SHA256.NewClientUnprepped(user, password, "")
		if err != nil {
			return nil, nil, err
		}
		one := client.NewConversationWithChannelBinding(bound)
		if first[i], err = one.Step(""); err != nil {
			return nil, nil, err
		}
		claim.talks = append(claim.talks, one)
	}
	return claim, first, nil
}

// Step answers the messages of the other side.
func (c *Claim) Step(messages []string) []string {
	messages = slices.Clone(messages)
	for i, text := range messages {
		if tooCostly(text) {
			messages[i] = ""
		}
	}
	return steps(c.talks, messages)
}

// tooCostly reports whether a message asks for far more iterations than any manager does. Nobody knows yet who has sent it, and nothing ends that work.
func tooCostly(message string) bool {
	return slices.ContainsFunc(strings.Split(message, ","), func(field string) bool {
		text, counts := strings.CutPrefix(field, "i=")
		n, err := strconv.Atoi(text)
		return counts && (err != nil || n > 10*iterations)
	})
}

// Right reports, after its last messages, whether the other side knows the password, too.
func (c *Claim) Right(messages []string) bool {
	steps(c.talks, messages)
	return slices.ContainsFunc(c.talks, (*scram.ClientConversation).Valid)
}

// Trial judges a claim.
type Trial struct {
	User   string // who makes it; "": nobody who is known
	talks  []*scram.ServerConversation
	logins []state.Login // that each is about
}

// Verify begins to judge a claim that is made on a connection. of returns what proves the passwords of a user.
func Verify(c *tls.ConnectionState, of func(user string) []state.Login) (*Trial, error) {
	bound, err := binding(c)
	if err != nil {
		return nil, err
	}
	t := &Trial{logins: make([]state.Login, state.MostPasswords)}
	for i := range t.logins {
		server, err := scram.SHA256.NewServer(func(user string) (scram.StoredCredentials, error) {
			all := of(user)
			if i >= len(all) || t.User != "" && t.User != user { // with the password of one nobody is another one
				return scram.StoredCredentials{}, errors.New("there is no such password")
			}
			l := all[i]
			t.User, t.logins[i] = user, l
			return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(l.Salt), Iters: l.Iterations}, StoredKey: l.StoredKey, ServerKey: l.ServerKey}, nil
		})
		if err != nil {
			return nil, err
		}
		t.talks = append(t.talks, server.NewConversationWithChannelBindingRequired(bound))
	}
	return t, nil
}

// Step answers the messages of who makes the claim.
func (t *Trial) Step(messages []string) []string { return steps(t.talks, messages) }

// Right returns which password was proved, nil if none was.
func (t *Trial) Right() *state.Login {
	if i := slices.IndexFunc(t.talks, (*scram.ServerConversation).Valid); i >= 0 {
		return &t.logins[i]
	}
	return nil
}
