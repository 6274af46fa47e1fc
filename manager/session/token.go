package session

import (
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

// The default and the maximum lifetime of a token.
const (
	TokenLasts  = 5 * time.Minute
	LongestLife = 24 * time.Hour
)

// NewToken returns a signed JWT that authenticates who for the given duration.
func NewToken(s *state.State, who *access.Principal, lasts time.Duration, now time.Time) (string, error) {
	t := ticketOf(s, who)
	t.IssuedAt, t.Expiry = jwt.NewNumericDate(now), jwt.NewNumericDate(now.Add(lasts))
	return t.sign(&s.Cluster, forToken)
}

// OfToken returns a token's user with their current roles, or ErrEnded if the token is invalid or
// has expired.
func OfToken(s *state.State, token string, now time.Time) (*access.Principal, error) {
	_, who, err := verify(s, strings.TrimSpace(token), forToken, now)
	if err != nil {
		return nil, err
	}
	who.How = access.Token
	return who, nil
}
