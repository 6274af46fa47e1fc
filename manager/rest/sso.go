package rest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/audit"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
)

// signOn adds the single sign-on routes: the redirect to the identity provider, and its callback.
func (a *api) signOn() {
	a.open("GET "+sso.LoginPath, func(w http.ResponseWriter, r *http.Request) {
		if err := a.logins.Start(w, r); err != nil {
			status, said := explain(err)
			if status == http.StatusInternalServerError { // attribute unclassified errors to the provider
				status = http.StatusBadGateway
			}
			sso.Show(w, status, "", said.Description)
		}
	})
	a.open("GET "+sso.CallbackPath, func(w http.ResponseWriter, r *http.Request) {
		entry := &audit.Request{Time: time.Now().UTC(), Method: r.Method, Path: r.URL.Path, Status: http.StatusOK, From: addressOf(r.RemoteAddr)}
		person, back, err := a.logins.Finish(w, r)
		if err == nil {
			entry.Who = person.Name
			err = a.admit(w, person)
		}
		if err != nil {
			_, said := explain(err)
			entry.Status, entry.Code, entry.Reason = http.StatusForbidden, "login_refused", said.Description
		}
		if errors.As(err, &sso.Stray{}) {
			entry.Status = http.StatusUnauthorized
		}
		a.auditRequest(entry)
		sso.Show(w, entry.Status, back, entry.Reason)
	})
}

// admit starts a session for a user whom the provider has authenticated, if the user has a role.
func (a *api) admit(w http.ResponseWriter, person sso.Person) error {
	s := a.sessions.Cluster.State()
	if who := session.Guest(s, access.SSO, person.Name, person.Groups, access.Password); who != nil {
		return a.sessions.Begin(w, who)
	}
	if s.Cluster.User(person.Name) != nil {
		return state.Invalid("unauthorized_action", "%.100s is a local user and must log in with a password. To use single sign-on and the provider's groups instead, delete the local user", person.Name)
	}
	groups := "no groups"
	if len(person.Groups) > 0 {
		groups = fmt.Sprintf("these groups: %.500s", strings.Join(person.Groups, ", "))
	}
	return state.Invalid("unauthorized_action", "no group of %.100s is mapped to a role. The provider reported %s", person.Name, groups)
}
