package rest

import (
	"context"
	"net/http"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/session"
)

// writerKey is the context key of the http.ResponseWriter, which is needed to set session cookies.
type writerKey struct{}

func (r *request) writer() http.ResponseWriter {
	return r.Context().Value(writerKey{}).(http.ResponseWriter)
}

// logoutTimeout is how long a logout waits for the cluster to store the revocation.
const logoutTimeout = 5 * time.Second

// session adds the routes by which browsers log in and out: see package session.
func (a *api) session() {
	begin := a.logged(&route.Route{Right: access.OwnAccount, Run: func(q *route.Request) (any, error) {
		r := &request{Request: q.Request}
		return map[string]any{}, a.sessions.Begin(r.writer(), q.Who)
	}})
	a.open("POST /v1/session", func(w http.ResponseWriter, r *http.Request) {
		var in struct {
			Name     string `json:"username"` // or e-mail address
			Password string `json:"password"`
		}
		body, err := route.Read(r)
		if err == nil && len(body) > 0 {
			err = decodeAll(body, &in)
		}
		if err != nil {
			fail(w, err)
			return
		}
		if len(body) > 0 {
			r.SetBasicAuth(in.Name, in.Password)
		}
		r.Body = http.NoBody
		begin(w, r)
	})
	a.handle("DELETE /v1/session", access.OwnAccount, func(r *request) (any, error) {
		ctx, cancel := context.WithTimeout(r.Context(), logoutTimeout)
		defer cancel()
		// The browser's cookie is cleared even if the revocation cannot be stored.
		if err := a.sessions.End(r.writer(), r.WithContext(ctx)); err != nil {
			a.m.Operator().Complain("cannot record a logout; a copy of the session cookie stays valid for a few more minutes", err)
		}
		return map[string]any{}, nil
	})
}

// sessionUser authenticates a request by its session cookie.
func (a *api) sessionUser(r *http.Request) (*access.Principal, error) {
	w, _ := r.Context().Value(writerKey{}).(http.ResponseWriter)
	return a.sessions.Of(w, r)
}

// hasSessionCookie reports whether a request has a session cookie, valid or not.
func hasSessionCookie(r *http.Request) bool {
	_, err := r.Cookie(session.Cookie)
	return err == nil
}
