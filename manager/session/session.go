// Package session manages login sessions, which let users and programs authenticate without their
// password for a limited time. Browsers use a cookie ([Sessions]), and programs a token
// ([NewToken]).
//
// Both contain a ticket that identifies the user, signed with a key derived from that of the
// cluster's certificate authority. Active sessions are not stored. Every machine can therefore
// verify a ticket, even without a majority, and logins cannot exhaust a manager's memory. Sessions
// in the cluster's state would need a write for each request to stay alive.
//
// Permissions are looked up for each request, so a change of roles takes effect immediately. A
// session ends when its user is removed or changes passwords. Only explicitly ended sessions are
// stored, for as long as a copy of their cookie could be valid.
package session

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Session timeouts.
const (
	// Idle is the default idle timeout. See IdleFor.
	Idle = 15 * time.Minute
	// Longest is the maximum lifetime. It is limited because only a login checks that an external
	// user still exists at the identity provider.
	Longest = 12 * time.Hour
)

// Cookie is the name of the session cookie. Browsers accept a cookie with the __Host- prefix only
// from the exact host, and only over TLS.
const Cookie = "__Host-quorate-session"

// Background is the header that marks a page's automatic requests, such as polls for metrics. They
// do not renew the session; otherwise an unattended window would never time out.
const Background = "Quorate-Background"

var (
	// ErrNone is returned for a request without a cookie.
	ErrNone = errors.New("not logged in")
	// ErrEnded is returned for an invalid, expired or revoked cookie or token.
	ErrEnded = errors.New("the session has ended: log in again")
	// ErrElsewhere is returned for a modifying request that is not known to be same-origin.
	ErrElsewhere = errors.New("cross-origin request refused: with a session cookie, only pages served by this manager may make changes")
)

// Cluster is what this package needs of a manager.
type Cluster interface {
	State() *state.State
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Sessions issues and verifies session cookies. It is stateless, so a cluster may have several
// instances. Safe for concurrent use.
//
// Call Begin after authenticating a user, and Of to authenticate the browser's later requests.
type Sessions struct {
	Cluster Cluster
	Now     func() time.Time // nil: time.Now
}

func (a *Sessions) now() time.Time {
	if a.Now == nil {
		return time.Now()
	}
	return a.Now()
}

// Begin starts a session for a user who has just authenticated, by setting a cookie on w. It
// returns a *state.Problem if the user may not have a session.
func (a *Sessions) Begin(w http.ResponseWriter, who *access.Principal) error {
	switch {
	case who.How != access.Password: // otherwise sessions could be chained indefinitely
		return state.Invalid("unauthorized_action", "starting a session requires a password")
	case who.Expired:
		return &state.Problem{Code: "password_expired", Text: "the password has expired: change it with PUT /v1/users/password"}
	case !who.May(access.OwnAccount):
		return &state.Problem{Code: "unauthorized_action", Text: who.Name + " has no role that allows cluster management"}
	}
	s := a.Cluster.State()
	t := ticketOf(s, who)
	t.ID, t.Began = rand.Text(), a.now().Unix()
	return a.setCookie(w, s, t)
}

// maxCookieSize limits the cookie's value so that all browsers accept it together with its name.
const maxCookieSize = 4000

// setCookie signs and sends a ticket that expires after the idle timeout, or at the end of the
// session's maximum lifetime if that is earlier.
func (a *Sessions) setCookie(w http.ResponseWriter, s *state.State, t *ticket) error {
	t.Expiry = jwt.NewNumericDate(a.now().Add(IdleFor(s)))
	if last := t.sessionEnd(); last.Before(t.Expiry.Time()) {
		t.Expiry = jwt.NewNumericDate(last)
	}
	text, err := t.sign(&s.Cluster, forCookie)
	if err != nil {
		return err
	}
	if len(text) > maxCookieSize {
		return state.Invalid("invalid_param", "%.80q belongs to too many groups that are mapped to roles", t.Name)
	}
	http.SetCookie(w, cookie(text, 0)) // no Max-Age: closing the browser discards it
	return nil
}

// cookie builds the session cookie. Cross-site requests omit it, and scripts cannot read it.
func cookie(text string, age int) *http.Cookie {
	return &http.Cookie{Name: Cookie, Value: text, Path: "/", MaxAge: age, HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode}
}

// renewAfter is the age at which a cookie is renewed, unless a quarter of the idle timeout is less.
const renewAfter = time.Minute

// Of authenticates a request by its cookie, and returns the user with their current roles. It may
// renew the cookie, so call it before writing to w. It rejects a request with ErrNone, ErrEnded or
// ErrElsewhere. Long requests, such as event streams, should call it again periodically with a nil
// w.
func (a *Sessions) Of(w http.ResponseWriter, r *http.Request) (*access.Principal, error) {
	s := a.Cluster.State()
	t, who, err := a.ticket(s, r)
	if err != nil {
		return nil, err
	}
	if !safeOrSameOrigin(r) {
		return nil, ErrElsewhere
	}
	if w != nil && r.Header.Get(Background) == "" && t.Expiry.Time().Sub(a.now()) < IdleFor(s)-min(renewAfter, IdleFor(s)/4) {
		if err := a.setCookie(w, s, t); err != nil {
			return nil, err
		}
	}
	return who, nil
}

// ticket verifies a request's cookie, and returns its ticket and user.
func (a *Sessions) ticket(s *state.State, r *http.Request) (*ticket, *access.Principal, error) {
	c, err := r.Cookie(Cookie)
	if err != nil || s == nil {
		return nil, nil, ErrNone
	}
	t, who, err := verify(s, c.Value, forCookie, a.now())
	if err != nil {
		return nil, nil, err
	}
	who.How = access.Session
	if t.loggedOut(s) || who.Expired || !who.May(access.OwnAccount) {
		return nil, nil, ErrEnded
	}
	return t, who, nil
}

// safeOrSameOrigin protects against CSRF. It reports whether a request uses a safe method or has
// headers that show the same origin. Browsers send these headers; other clients can use a password
// or token instead of a cookie.
func safeOrSameOrigin(r *http.Request) bool {
	said := r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != ""
	looks := slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions}, r.Method)
	return looks || said && http.NewCrossOriginProtection().Check(r) == nil
}

// End logs a user out: it clears the cookie, and revokes the session on all machines. If the
// revocation cannot be stored, End returns an error and copies of the cookie stay valid. Beyond
// maxRevoked revocations, the oldest is replaced by a cutoff that also ends all older sessions.
func (a *Sessions) End(w http.ResponseWriter, r *http.Request) error {
	t, who, err := a.ticket(a.Cluster.State(), r)
	if err == nil && !safeOrSameOrigin(r) {
		return ErrElsewhere
	}
	http.SetCookie(w, cookie("", -1))
	if err != nil {
		return nil // the session has already ended
	}
	_, err = a.Cluster.Change(r.Context(), who.Name, func(s *state.State) ([]system.Event, error) {
		all, now := revoked(s), a.now()
		if _, over := all[t.ID]; over {
			return nil, nil
		}
		maps.DeleteFunc(all, func(_ string, until int64) bool { return until < now.Unix() })
		cutoff := all[cutoffKey]
		delete(all, cutoffKey)
		for len(all) >= maxRevoked {
			id := soonest(all)
			cutoff = max(cutoff, all[id])
			delete(all, id)
		}
		if cutoff != 0 {
			all[cutoffKey] = cutoff
		}
		all[t.ID] = t.revocationExpiry()
		return []system.Event{{Type: events.UserLoggedOut, Text: who.Name}}, s.SetOther(revokedField, all)
	})
	return err
}

const (
	revokedField = "sessions_ended"
	maxRevoked   = 1000
	// cutoffKey is the entry that stands for all revocations that expire no later than it does.
	cutoffKey = "*"
)

// sessionEnd returns the end of the maximum lifetime of the ticket's session.
func (t *ticket) sessionEnd() time.Time { return time.Unix(t.Began, 0).Add(Longest) }

// revocationExpiry returns the Unix time until which a logout is stored. It allows for clock skew.
func (t *ticket) revocationExpiry() int64 { return t.sessionEnd().Unix() + 60 }

// loggedOut reports whether the ticket's session has been revoked.
func (t *ticket) loggedOut(s *state.State) bool {
	all := revoked(s)
	_, listed := all[t.ID]
	return listed || t.revocationExpiry() <= all[cutoffKey]
}

// revoked maps the IDs of logged-out sessions to the Unix time by which all their cookies expire.
func revoked(s *state.State) map[string]int64 {
	all := map[string]int64{}
	if !s.Other(revokedField, &all) || all == nil {
		return map[string]int64{}
	}
	return all
}

// soonest returns the ID of the revocation that expires first.
func soonest(all map[string]int64) string {
	return slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b string) int { return int(all[a] - all[b]) })
}
