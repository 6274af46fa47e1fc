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

// A joining machine or another cluster has a user's password, but cannot verify this cluster's
// certificate yet. It must therefore authenticate the manager, and itself, without sending that
// password.
//
// This file implements mutual password authentication with SCRAM-SHA-256-PLUS. A user can have
// several passwords, and the client does not know which verifier matches the one it has. Trying
// them in turn would count as failed logins and cause a lockout. So both sides run one conversation
// per verifier in parallel, and each step exchanges a list of messages. A peer that supports only
// one password sends and reads only the first.

// binding returns the channel binding that ties a proof to one TLS connection, so that a man in the
// middle cannot relay it.
func binding(c *tls.ConnectionState) (scram.ChannelBinding, error) {
	if c == nil || c.Version < tls.VersionTLS13 {
		return scram.ChannelBinding{}, errors.New("the connection needs TLS 1.3")
	}
	return scram.NewTLSExporterBinding(c)
}

// A conversation is the client or server side of a SCRAM exchange.
type conversation interface {
	Step(message string) (string, error)
	Valid() bool
}

// steps passes each message to its conversation and returns the replies. The reply to an empty or
// rejected message is "".
func steps[T conversation](all []T, messages []string) []string {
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

// Claim is the client side of an authentication.
type Claim struct{ conversations []*scram.ClientConversation }

// Prove starts the client side and returns the first messages to send. The proof is valid only on
// connection c.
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
		claim.conversations = append(claim.conversations, one)
	}
	return claim, first, nil
}

// Step returns the replies to the server's messages.
func (c *Claim) Step(messages []string) []string {
	messages = slices.Clone(messages)
	for i, text := range messages {
		if tooCostly(text) {
			messages[i] = ""
		}
	}
	return steps(c.conversations, messages)
}

// tooCostly reports whether a message asks for far more iterations than any manager uses. The
// server is not authenticated yet, and key derivation cannot be cancelled.
func tooCostly(message string) bool {
	return slices.ContainsFunc(strings.Split(message, ","), func(field string) bool {
		text, counts := strings.CutPrefix(field, "i=")
		n, err := strconv.Atoi(text)
		return counts && (err != nil || n > 10*iterations)
	})
}

// Right processes the server's final messages, and reports whether the server has proved that it
// holds the password's verifier.
func (c *Claim) Right(messages []string) bool {
	steps(c.conversations, messages)
	return slices.ContainsFunc(c.conversations, (*scram.ClientConversation).Valid)
}

// Trial is the server side of an authentication.
type Trial struct {
	User          string // the name that the client claims; "" if there is no such user
	conversations []*scram.ServerConversation
	logins        []state.Login // the verifier of each conversation
}

// Verify starts the server side on connection c. The function of returns a user's verifiers.
func Verify(c *tls.ConnectionState, of func(user string) []state.Login) (*Trial, error) {
	bound, err := binding(c)
	if err != nil {
		return nil, err
	}
	t := &Trial{logins: make([]state.Login, state.MostPasswords)}
	for i := range t.logins {
		server, err := scram.SHA256.NewServer(func(user string) (scram.StoredCredentials, error) {
			all := of(user)
			// All conversations must name one user, or one user's password could authenticate
			// another.
			if i >= len(all) || t.User != "" && t.User != user {
				return scram.StoredCredentials{}, errors.New("there is no such password")
			}
			l := all[i]
			t.User, t.logins[i] = user, l
			return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(l.Salt), Iters: l.Iterations}, StoredKey: l.StoredKey, ServerKey: l.ServerKey}, nil
		})
		if err != nil {
			return nil, err
		}
		t.conversations = append(t.conversations, server.NewConversationWithChannelBindingRequired(bound))
	}
	return t, nil
}

// Step returns the replies to the client's messages.
func (t *Trial) Step(messages []string) []string { return steps(t.conversations, messages) }

// Right returns the verifier of the password that the client proved, or nil.
func (t *Trial) Right() *state.Login {
	if i := slices.IndexFunc(t.conversations, (*scram.ServerConversation).Valid); i >= 0 {
		return &t.logins[i]
	}
	return nil
}
