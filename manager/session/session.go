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

// How long a session lasts.
const (
	Idle    = 15 * time.Minute // without a request of its user, unless somebody has chosen another time (IdleFor)
	Longest = 12 * time.Hour   // then he logs in again: nobody has asked a directory meanwhile whether he is still there
)

// Cookie is the name of the cookie. Browsers take one of such a name only from this very host, and with TLS.
const Cookie = "__Host-quorate-session"

// Background is a header for requests that a page makes by itself, such as for the next figures: they don't renew a session, or it would last as long as
// a forgotten window.
const Background = "Quorate-Background"

var (
	// ErrNone is returned for a request without a cookie.
	ErrNone = errors.New("not logged in")
	// ErrEnded is returned for what isn't good, or not any more.
	ErrEnded = errors.New("the session has ended: log in again")
	// ErrElsewhere is returned for a request that wants to change something, and doesn't come from a page of this server.
	ErrElsewhere = errors.New("cross-origin request refused: with a session cookie, only pages served by this manager may make changes")
)

// Cluster is what this package needs of a manager.
type Cluster interface {
	State() *state.State
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Sessions are those of a cluster. It remembers nothing: there may be several. Safe for concurrent use.
//
// Whoever has found out who somebody is calls Begin, and has a principal for it, as with a password. Each further request of that browser has him by Of.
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

// Begin logs somebody in who has just proved who he is: the answer gets a cookie that stands for him. The error is a *state.Problem if he can't have one.
func (a *Sessions) Begin(w http.ResponseWriter, who *access.Principal) error {
	switch {
	case who.How != access.Password: // else one could follow the other for ever
		return state.Invalid("unauthorized_action", "starting a session requires a password")
	case who.Expired:
		return &state.Problem{Code: "password_expired", Text: "the password has expired: change it with PUT /v1/users/password"}
	case !who.May(access.OwnAccount):
		return &state.Problem{Code: "unauthorized_action", Text: who.Name + " has no role that allows cluster management"}
	}
	s := a.Cluster.State()
	t := ticketOf(s, who)
	t.ID, t.Began = rand.Text(), a.now().Unix()
	return a.give(w, s, t)
}

// mostCookie is how many bytes a cookie can have in every browser, with its name.
const mostCookie = 4000

// give has a browser keep a ticket for as long as a session lasts without requests.
func (a *Sessions) give(w http.ResponseWriter, s *state.State, t *ticket) error {
	t.Expiry = jwt.NewNumericDate(a.now().Add(IdleFor(s)))
	if last := time.Unix(t.Began, 0).Add(Longest); last.Before(t.Expiry.Time()) {
		t.Expiry = jwt.NewNumericDate(last)
	}
	text, err := t.sign(&s.Cluster, forCookie)
	if err != nil {
		return err
	}
	if len(text) > mostCookie {
		return state.Invalid("invalid_param", "%.80q belongs to too many groups that are mapped to roles", t.Name)
	}
	http.SetCookie(w, cookie(text, 0)) // it also ends with the browser
	return nil
}

// cookie returns ours. Pages of other sites can't have the browser send it, and scripts can't read it.
func cookie(text string, age int) *http.Cookie {
	return &http.Cookie{Name: Cookie, Value: text, Path: "/", MaxAge: age, HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode}
}

// renewAfter is how old a cookie is at least when the next one takes its place.
const renewAfter = time.Minute

// Of returns who has sent a request, with the roles that he has now, and renews his session: so it comes before anything is written to w. The
// error is ErrNone, ErrEnded or ErrElsewhere. What takes long, such as a stream of events, asks again for the same request once in a while, with a nil w.
func (a *Sessions) Of(w http.ResponseWriter, r *http.Request) (*access.Principal, error) {
	s := a.Cluster.State()
	t, who, err := a.ticket(s, r)
	if err != nil {
		return nil, err
	}
	if !fromHere(r) {
		return nil, ErrElsewhere
	}
	if w != nil && r.Header.Get(Background) == "" && t.Expiry.Time().Sub(a.now()) < IdleFor(s)-min(renewAfter, IdleFor(s)/4) {
		if err := a.give(w, s, t); err != nil {
			return nil, err
		}
	}
	return who, nil
}

// ticket returns what the cookie of a request says.
func (a *Sessions) ticket(s *state.State, r *http.Request) (*ticket, *access.Principal, error) {
	c, err := r.Cookie(Cookie)
	if err != nil || s == nil {
		return nil, nil, ErrNone
	}
	t, who, err := read(s, c.Value, forCookie, a.now())
	if err != nil {
		return nil, nil, err
	}
	who.How = access.Session
	if _, over := ended(s)[t.ID]; over || who.Expired || !who.May(access.OwnAccount) {
		return nil, nil, ErrEnded
	}
	return t, who, nil
}

// fromHere reports whether a request changes nothing, or a page of this server has sent it. Browsers say that, and who is none has other ways to log in.
func fromHere(r *http.Request) bool {
	said := r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != ""
	looks := slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions}, r.Method)
	return looks || said && http.NewCrossOriginProtection().Check(r) == nil
}

// End logs somebody out: the browser forgets the cookie, and no machine takes a copy of it any more. With an error only the first is so.
func (a *Sessions) End(w http.ResponseWriter, r *http.Request) error {
	t, who, err := a.ticket(a.Cluster.State(), r)
	if err == nil && !fromHere(r) {
		return ErrElsewhere
	}
	http.SetCookie(w, cookie("", -1))
	if err != nil {
		return nil // it had ended
	}
	_, err = a.Cluster.Change(r.Context(), who.Name, func(s *state.State) ([]system.Event, error) {
		all, now := ended(s), a.now()
		if _, over := all[t.ID]; over {
			return nil, nil
		}
		maps.DeleteFunc(all, func(_ string, until int64) bool { return until < now.Unix() })
		for len(all) >= mostEnded {
			delete(all, soonest(all))
		}
		all[t.ID] = max(now.Add(IdleFor(s)).Unix(), t.Expiry.Time().Unix()) + 60 // clocks differ
		return []system.Event{{Type: events.UserLoggedOut, Text: who.Name}}, s.SetOther(endedField, all)
	})
	return err
}

const (
	endedField = "sessions_ended"
	mostEnded  = 1000
)

// ended returns the sessions that somebody has ended, with the Unix time at which the last copy of their cookies is worth nothing.
func ended(s *state.State) map[string]int64 {
	all := map[string]int64{}
	if !s.Other(endedField, &all) || all == nil {
		return map[string]int64{}
	}
	return all
}

// soonest returns the session whose time is over first.
func soonest(all map[string]int64) string {
	return slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b string) int { return int(all[a] - all[b]) })
}
