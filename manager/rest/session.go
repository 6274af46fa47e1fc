package rest

import (
	"context"
	"net/http"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/session"
)

// answering is the key of the http.ResponseWriter in the context of a request: sessions are in headers.
type answering struct{}

func (r *request) writer() http.ResponseWriter {
	return r.Context().Value(answering{}).(http.ResponseWriter)
}

// endsIn is how long a logout waits for the other machines.
const endsIn = 5 * time.Second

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
		ctx, cancel := context.WithTimeout(r.Context(), endsIn)
		defer cancel()
		if err := a.sessions.End(r.writer(), r.WithContext(ctx)); err != nil { // the browser has forgotten it all the same
			a.m.Operator().Complain("cannot record a logout; a copy of the session cookie stays valid for a few more minutes", err)
		}
		return map[string]any{}, nil
	})
}

// visitor returns who has sent a request by his session.
func (a *api) visitor(r *http.Request) (*access.Principal, error) {
	w, _ := r.Context().Value(answering{}).(http.ResponseWriter)
	return a.sessions.Of(w, r)
}

// loggedIn reports whether a request has a session's cookie.
func loggedIn(r *http.Request) bool {
	_, err := r.Cookie(session.Cookie)
	return err == nil
}
