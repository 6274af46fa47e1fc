package rest

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/state"
)

// TestCookie: a cookie is as good as the password that it was begun with, and a password in the same request counts instead.
func TestCookie(t *testing.T) {
	c := clustertest.New(t, 1)
	c.Set(t, func(s *state.State) {
		s.Cluster.Authority.Key = "a key"
		s.AddUser(&state.User{Name: "ann", Roles: []int{state.Administrators}, Login: state.Login{Salt: []byte("one")}})
	})
	a := &api{sessions: &session.Sessions{Cluster: c}}
	w := httptest.NewRecorder()
	if err := a.sessions.Begin(w, session.User(c.State(), c.State().Cluster.User("ann"), access.Password)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		method, site string
		basic        bool
		want         error
	}{
		{http.MethodGet, "none", false, nil}, {http.MethodPut, "same-origin", false, nil}, {http.MethodPut, "same-site", false, session.ErrElsewhere}, {http.MethodGet, "same-origin", true, errBadCredentials},
	} {
		r := httptest.NewRequest(test.method, "https://cluster.local/v1/bdbs", nil)
		r.AddCookie(w.Result().Cookies()[0])
		r.Header.Set("Sec-Fetch-Site", test.site)
		if test.basic {
			r.SetBasicAuth("bob", "anything")
		}
		who, err := a.login(c.State(), r)
		if !errors.Is(err, test.want) || err == nil && (who.Name != "ann" || !who.May(access.UpdateCluster)) {
			t.Errorf("%+v: %+v, %v", test, who, err)
		}
	}
}
