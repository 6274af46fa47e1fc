package session

import (
	"strconv"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// This file signs and verifies the content of browsers' session cookies and of API tokens. Active
// sessions are not stored: all managers derive the same key, so each can verify a ticket by itself,
// even without a majority. A ticket holds no permissions. They are looked up for each request, so a
// change of roles takes effect immediately.

// purpose selects the signing key, so that a cookie cannot be used as a token or vice versa.
type purpose string

const (
	forToken  purpose = "tokens of users"
	forCookie purpose = "sessions of browsers"
)

// ticket holds the JWT claims of a cookie or token: the user, and how they were authenticated.
type ticket struct {
	jwt.Claims               // Subject is a local user's ID, and ID is the session's
	Proof      string        `json:"pwd"`            // see credentialDigest
	Name       string        `json:"name,omitempty"` // only for LDAP and SSO users
	By         access.Source `json:"by,omitempty"`
	Groups     []string      `json:"groups,omitempty"`
	Began      int64         `json:"began,omitempty"` // Unix time of the login
}

// ticketOf returns the ticket of a principal, without times.
func ticketOf(s *state.State, who *access.Principal) *ticket {
	t := &ticket{Proof: credentialDigest(s, who.User, who.By)}
	if who.User != 0 {
		t.Subject = strconv.Itoa(who.User)
		return t
	}
	t.Name, t.By, t.Groups = who.Name, who.By, who.Groups
	return t
}

// sign returns the ticket as a signed JWT.
func (t *ticket) sign(c *state.Cluster, p purpose) (string, error) {
	key, err := trust.Key(c, string(p))
	if err != nil {
		return "", err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: key}, (&jose.SignerOptions{}).WithType("JWT"))
	if err != nil {
		return "", err
	}
	return jwt.Signed(signer).Claims(t).Serialize()
}

// verify checks a JWT's signature and expiry, and returns its ticket and user. It ignores the issue
// time, because the issuing machine's clock may be ahead.
func verify(s *state.State, text string, p purpose, now time.Time) (*ticket, *access.Principal, error) {
	key, err := trust.Key(&s.Cluster, string(p))
	if err != nil {
		return nil, nil, err
	}
	signed, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.HS256})
	if err != nil {
		return nil, nil, ErrEnded
	}
	t := &ticket{}
	if signed.Claims(key, t) != nil || t.Expiry == nil || !now.Before(t.Expiry.Time()) {
		return nil, nil, ErrEnded
	}
	who := t.holder(s, now)
	if who == nil {
		return nil, nil, ErrEnded
	}
	return t, who, nil
}

// holder returns the ticket's user with their current roles, or nil if the user is gone or the
// credentials have changed.
func (t *ticket) holder(s *state.State, now time.Time) *access.Principal {
	if t.By != "" {
		if t.Proof == "" || t.Proof != credentialDigest(s, 0, t.By) {
			return nil
		}
		return guest(s, t.By, t.Name, t.Groups)
	}
	id, err := strconv.Atoi(t.Subject)
	if err != nil {
		return nil
	}
	u := s.Cluster.UserByID(id)
	if u == nil || t.Proof != credentialDigest(s, id, "") {
		return nil
	}
	who := User(s, u, 0)
	who.Expired = s.Cluster.PasswordsExpired(u, now) // otherwise renewals would bypass password expiry
	return who
}

// credentialDigest returns a digest of a local user's password salts, or of an identity provider's
// settings. It reveals no secret, and tickets become invalid when it changes. It is "" if the user
// does not exist or the provider is disabled.
func credentialDigest(s *state.State, user int, by access.Source) string {
	if by != "" {
		return providerDigest(s, by)
	}
	u := s.Cluster.UserByID(user)
	if u == nil {
		return ""
	}
	text := ""
	for _, l := range u.Logins() {
		text += string(l.Salt)
	}
	return trust.Digest(text)
}
