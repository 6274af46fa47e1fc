package rest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/directory"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// errStranger is how a request is answered that no user has sent.
var errStranger = errors.New("wrong user name or password, or the account is locked after failed logins")

// login returns who has sent a request. What he may do is looked up each time, so that a change holds for the next request.
func (a *api) login(s *state.State, r *http.Request) (*access.Principal, error) {
	who, err := a.identify(s, r)
	if err == nil && who.How == access.Password && sso.Enforced(s) && !who.MayEverywhere(access.UpdateCluster) {
		return nil, &state.Problem{Code: "unauthorized_action", Text: "only administrators may log in with a password; other users must use single sign-on in a browser at " + sso.LoginPath}
	}
	return who, err
}

func (a *api) identify(s *state.State, r *http.Request) (*access.Principal, error) {
	kind, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if strings.EqualFold(kind, "JWT") || strings.EqualFold(kind, "Bearer") {
		return session.OfToken(s, token, time.Now())
	}
	name, password, ok := r.BasicAuth()
	name, password = inUTF8(name), inUTF8(password)
	switch {
	case ok:
	case r.Context().Value(owner{}) != nil:
		return access.Owner(a.m.Machine()), nil
	case loggedIn(r):
		return a.visitor(r)
	}
	u := s.Cluster.User(name)
	if u == nil {
		return a.stranger(r, s, name, password)
	}
	users := machine.Users{Manager: a.m}
	right, err := users.Login(s, u, password, r.RemoteAddr)
	if err == nil && !right {
		err = errStranger
	}
	if err != nil {
		return nil, err
	}
	who := session.User(s, u, access.Password)
	who.Expired = users.PasswordExpired(s, u, password)
	return who, nil
}

// stranger returns somebody who is none of the cluster's users, but may be known elsewhere.
func (a *api) stranger(r *http.Request, s *state.State, name, password string) (*access.Principal, error) {
	if a.outside == nil || name == "" || password == "" {
		return nil, errStranger
	}
	var groups []string
	right, err := a.guests.Right(r.Context(), name, r.RemoteAddr, s.GuestRound(trust.Fold(name)), s.Cluster.Lockout(), func() (bool, error) {
		all, err := a.outside.Authenticate(r.Context(), name, password)
		if errors.Is(err, directory.ErrWrong) {
			return false, nil
		}
		groups = all
		return err == nil, err
	})
	if errors.Is(err, ldap.ErrNone) || err == nil && !right {
		return nil, errStranger
	}
	if err != nil {
		return nil, err
	}
	if who := session.Guest(s, access.LDAP, name, groups, access.Password); who != nil {
		return who, nil
	}
	return nil, errStranger
}

// guestLocked writes into the log of the cluster that a name of a directory is locked. Anybody can think of names, so not each is there.
func (a *api) guestLocked(at trust.Attempt, until time.Time) {
	if a.told.first("a name of the directory is locked", time.Now()) {
		machine.Users{Manager: a.m}.LockedOut(at, until)
	}
}

// refusals bounds how many lines of the cluster's log somebody can write who may do nothing.
type refusals struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// refusedAgain is after which time the same refusal is in the cluster's log again. The file has all of them.
const refusedAgain = time.Minute

func (f *refusals) first(what string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.last[what]) < refusedAgain {
		return false
	}
	if f.last == nil || len(f.last) > 1000 {
		f.last = map[string]time.Time{}
	}
	f.last[what] = now
	return true
}

// note writes down what was changed or refused, and who has logged in by a provider.
func (a *api) note(entry *audit.Request) {
	denied := entry.Status == http.StatusUnauthorized || entry.Status == http.StatusForbidden
	if entry.Method == http.MethodGet && !denied && entry.Path != sso.CallbackPath {
		return
	}
	if err := a.audit.Write(entry); err != nil {
		a.m.Operator().Complain("cannot write a request to audit.log", err)
	}
	if entry.Status != http.StatusForbidden || !a.told.first(entry.Who+" "+entry.Method+" "+entry.Path, entry.Time) {
		return
	}
	a.m.Operator().Record(audit.With(context.Background(), &audit.Request{From: entry.From}), entry.Who,
		system.Event{Type: events.RequestRefused, Text: fmt.Sprintf("%s %.200s: %s", entry.Method, entry.Path, entry.Reason)})
}

// addressOf returns the address of a connection's other end.
func addressOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return remote
	}
	return host
}
