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

// This file identifies the caller of an API request: by a token, a password, a browser's session
// cookie, or the manager's local Unix socket, whose user (the "owner") needs no password. A "guest"
// is a user from the LDAP directory, who has no account in the cluster. The file also records
// changes and denied requests in the audit log.

// errBadCredentials is the error for a failed authentication. It does not reveal the cause.
var errBadCredentials = errors.New("wrong user name or password, or the account is locked after failed logins")

// login authenticates a request. Permissions are looked up each time, so a change applies to the
// next request.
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
	case hasSessionCookie(r):
		return a.sessionUser(r)
	}
	u := s.Cluster.User(name)
	if u == nil {
		return a.directoryLogin(r, s, name, password)
	}
	users := machine.Users{Manager: a.m}
	right, err := users.Login(s, u, password, r.RemoteAddr)
	if err == nil && !right {
		err = errBadCredentials
	}
	if err != nil {
		return nil, err
	}
	who := session.User(s, u, access.Password)
	who.Expired = users.PasswordExpired(s, u, password)
	return who, nil
}

// directoryLogin authenticates a name that is not a local user against the LDAP directory.
func (a *api) directoryLogin(r *http.Request, s *state.State, name, password string) (*access.Principal, error) {
	if a.directory == nil || name == "" || password == "" {
		return nil, errBadCredentials
	}
	var groups []string
	right, err := a.guests.Right(r.Context(), name, r.RemoteAddr, s.GuestRound(trust.Fold(name)), s.Cluster.Lockout(), func() (bool, error) {
		all, err := a.directory.Authenticate(r.Context(), name, password)
		if errors.Is(err, directory.ErrWrong) {
			return false, nil
		}
		groups = all
		return err == nil, err
	})
	if errors.Is(err, ldap.ErrNone) || err == nil && !right {
		return nil, errBadCredentials
	}
	if err != nil {
		return nil, err
	}
	if who := session.Guest(s, access.LDAP, name, groups, access.Password); who != nil {
		return who, nil
	}
	return nil, errBadCredentials
}

// guestLocked records the lockout of a directory user in the event log. All names share one rate
// limit, because anyone can cause lockouts of invented names.
func (a *api) guestLocked(at trust.Attempt, until time.Time) {
	if a.logThrottle.first("a name of the directory is locked", time.Now()) {
		machine.Users{Manager: a.m}.LockedOut(at, until)
	}
}

// throttle rate-limits repeated events, so that unprivileged clients cannot flood the event log.
type throttle struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// throttleInterval is the minimum time between identical events. audit.log is not throttled.
const throttleInterval = time.Minute

func (f *throttle) first(what string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.last[what]) < throttleInterval {
		return false
	}
	if f.last == nil || len(f.last) > 1000 {
		f.last = map[string]time.Time{}
	}
	f.last[what] = now
	return true
}

// auditRequest writes changes, denied requests and single sign-on logins to audit.log. It also
// records forbidden requests (403) in the event log, with a rate limit.
func (a *api) auditRequest(entry *audit.Request) {
	denied := entry.Status == http.StatusUnauthorized || entry.Status == http.StatusForbidden
	if entry.Method == http.MethodGet && !denied && entry.Path != sso.CallbackPath {
		return
	}
	if err := a.audit.Write(entry); err != nil {
		a.m.Operator().Complain("cannot write a request to audit.log", err)
	}
	if entry.Status != http.StatusForbidden || !a.logThrottle.first(entry.Who+" "+entry.Method+" "+entry.Path, entry.Time) {
		return
	}
	a.m.Operator().Record(audit.With(context.Background(), &audit.Request{From: entry.From}), entry.Who,
		system.Event{Type: events.RequestRefused, Text: fmt.Sprintf("%s %.200s: %s", entry.Method, entry.Path, entry.Reason)})
}

// addressOf returns a remote address without its port.
func addressOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return remote
	}
	return host
}
