package session_test // what the cluster in memory is made of imports packages that this one does

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/state"
)

// newCluster has ann, who administrates it, and a directory whose group cn=ops stands for Cluster Member.
func newCluster(t *testing.T) *clustertest.Cluster {
	t.Helper()
	c := clustertest.New(t, 1)
	c.Set(t, func(s *state.State) {
		s.Cluster.Authority.Key = "a key"
		s.AddUser(&state.User{Name: "ann", Roles: []int{state.Administrators}, Login: state.Login{Salt: []byte("one")}})
		if err := errors.Join(s.SetOther("ldap", ldap.Default()), s.SetOther("ldap_mapping:1", ldap.Mapping{ID: 1, Name: "ops", DN: "cn=ops", Roles: []int{2}})); err != nil {
			t.Error(err)
		}
	})
	return c
}

// begun logs somebody in and returns his cookie.
func begun(t *testing.T, a *session.Sessions, who *access.Principal) *http.Cookie {
	t.Helper()
	w := httptest.NewRecorder()
	if err := a.Begin(w, who); err != nil {
		t.Fatal(err)
	}
	got := w.Result().Cookies()
	if len(got) != 1 || !got[0].HttpOnly || !got[0].Secure || got[0].SameSite != http.SameSiteStrictMode || got[0].Path != "/" || got[0].Domain != "" {
		t.Fatalf("the cookies are %+v", got)
	}
	return got[0]
}

func request(method string, c *http.Cookie, headers ...string) *http.Request {
	r := httptest.NewRequest(method, "https://cluster.local/v1/bdbs", nil)
	if c != nil {
		r.AddCookie(c)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return r
}

func ann(s *state.State) *access.Principal {
	return session.User(s, s.Cluster.User("ann"), access.Password)
}

func guest(s *state.State) *access.Principal {
	return session.Guest(s, access.LDAP, "eve", []string{"CN=ops"}, access.Password)
}

// TestEnds: a session ends with what it was begun by.
func TestEnds(t *testing.T) {
	for _, test := range []struct {
		name string
		who  func(*state.State) *access.Principal
		edit func(*state.State) // nil: nothing happens
		good bool
	}{
		{"nothing happens", ann, nil, true},
		{"nothing happens to a guest", guest, nil, true},
		{"other roles", ann, func(s *state.State) { s.Cluster.User("ann").Roles = []int{5} }, true},
		{"no role", ann, func(s *state.State) { s.Cluster.User("ann").Roles = nil }, false},
		{"removed", ann, func(s *state.State) { delete(s.Cluster.Users, "ann") }, false},
		{"another password", ann, func(s *state.State) { s.Cluster.User("ann").Login.Salt = []byte("two") }, false},
		{"the password expires", ann, func(s *state.State) {
			s.Cluster.PasswordRules = &state.PasswordRules{Days: 1}
			s.Cluster.User("ann").Login.Since = time.Now().Add(-48 * time.Hour)
		}, false},
		{"another authority", ann, func(s *state.State) { s.Cluster.Authority.Key = "another" }, false},
		{"no mapping", guest, func(s *state.State) { delete(s.Others, "ldap_mapping:1") }, false},
		{"a mapping for others of the same number", guest, func(s *state.State) {
			_ = s.SetOther("ldap_mapping:1", ldap.Mapping{ID: 1, Name: "ops", DN: "cn=others", Roles: []int{1}})
		}, false},
		{"no directory", guest, func(s *state.State) { delete(s.Others, "ldap") }, false},
		{"another directory", guest, func(s *state.State) { _ = s.SetOther("ldap", ldap.Settings{ControlPlane: true}) }, false},
		{"a user of the same name", guest, func(s *state.State) { s.AddUser(&state.User{Name: "eve", Roles: []int{5}}) }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t)
			a := &session.Sessions{Cluster: c}
			was := test.who(c.State())
			cookie := begun(t, a, was)
			if test.edit != nil {
				c.Set(t, test.edit)
			}
			who, err := a.Of(httptest.NewRecorder(), request(http.MethodGet, cookie))
			if test.good != (err == nil) || err != nil && !errors.Is(err, session.ErrEnded) {
				t.Fatalf("%+v, %v", who, err)
			}
			if err == nil && (who.Name != was.Name || who.User != was.User || who.By != was.By || who.How != access.Session || !who.May(access.ViewCluster)) {
				t.Errorf("%+v, and was %+v", who, was)
			}
		})
	}
}

// TestIdle: a session lasts as long as its user does something, but no longer than half a day.
func TestIdle(t *testing.T) {
	c, now := newCluster(t), time.Now()
	a := &session.Sessions{Cluster: c, Now: func() time.Time { return now }}
	cookie := begun(t, a, ann(c.State()))
	after := func(wait time.Duration, headers ...string) error {
		now = now.Add(wait)
		w := httptest.NewRecorder()
		_, err := a.Of(w, request(http.MethodGet, cookie, headers...))
		if next := w.Result().Cookies(); len(next) == 1 {
			cookie = next[0]
		}
		return err
	}
	began := now
	for now.Sub(began) < session.Longest-20*time.Minute {
		if err := after(10 * time.Minute); err != nil {
			t.Fatalf("after %s: %v", now.Sub(began), err)
		}
	}
	if err := after(session.Longest - now.Sub(began)); !errors.Is(err, session.ErrEnded) {
		t.Errorf("after %s: %v", now.Sub(began), err)
	}
	cookie = begun(t, a, ann(c.State()))
	if err := after(10*time.Minute, session.Background, "1"); err != nil {
		t.Error(err)
	}
	if err := after(6 * time.Minute); !errors.Is(err, session.ErrEnded) {
		t.Errorf("only a page has asked: %v", err)
	}
}

// TestEnd: who logs out has no session on any machine, also with a copy of the cookie. Others stay.
func TestEnd(t *testing.T) {
	c := newCluster(t)
	a, elsewhere := &session.Sessions{Cluster: c}, &session.Sessions{Cluster: c}
	one, other := begun(t, a, ann(c.State())), begun(t, a, ann(c.State()))
	if err := a.End(httptest.NewRecorder(), request(http.MethodPost, one, "Sec-Fetch-Site", "cross-site")); !errors.Is(err, session.ErrElsewhere) {
		t.Errorf("another site logs her out: %v", err)
	}
	for range 2 {
		w := httptest.NewRecorder()
		if err := a.End(w, request(http.MethodPost, one, "Sec-Fetch-Site", "same-origin")); err != nil {
			t.Fatal(err)
		}
		if gone := w.Result().Cookies(); len(gone) != 1 || gone[0].MaxAge >= 0 {
			t.Errorf("the browser keeps %+v", gone)
		}
	}
	if _, err := elsewhere.Of(nil, request(http.MethodGet, one)); !errors.Is(err, session.ErrEnded) {
		t.Errorf("the copy: %v", err)
	}
	if _, err := elsewhere.Of(nil, request(http.MethodGet, other)); err != nil {
		t.Errorf("the other session: %v", err)
	}
}

// TestFromHere: with a cookie only pages of the same server change anything.
func TestFromHere(t *testing.T) {
	c := newCluster(t)
	a := &session.Sessions{Cluster: c}
	cookie := begun(t, a, ann(c.State()))
	for _, test := range []struct {
		method, header, value string
		want                  error
	}{
		{"GET", "", "", nil}, {"GET", "Sec-Fetch-Site", "cross-site", nil},
		{"POST", "", "", session.ErrElsewhere}, {"POST", "Sec-Fetch-Site", "same-site", session.ErrElsewhere}, {"POST", "Sec-Fetch-Site", "same-origin", nil},
		{"PUT", "Origin", "https://evil.test", session.ErrElsewhere}, {"DELETE", "Origin", "https://cluster.local", nil}, {"DELETE", "Origin", "null", session.ErrElsewhere},
	} {
		if _, err := a.Of(nil, request(test.method, cookie, test.header, test.value)); !errors.Is(err, test.want) {
			t.Errorf("%s with %s %s: %v", test.method, test.header, test.value, err)
		}
	}
}

// TestBegin: a session begins with a password, and with a role that may use the managers.
func TestBegin(t *testing.T) {
	c := newCluster(t)
	a := &session.Sessions{Cluster: c}
	expired, token, nobody := ann(c.State()), ann(c.State()), ann(c.State())
	expired.Expired, token.How, nobody.Grants = true, access.Token, []access.Grant{{Role: access.None}}
	for want, who := range map[string]*access.Principal{
		"password_expired": expired, "unauthorized_action": token, "unauthorized_action ": nobody, " unauthorized_action": access.Owner(1),
	} {
		w := httptest.NewRecorder()
		var p *state.Problem
		if err := a.Begin(w, who); !errors.As(err, &p) || p.Code != strings.TrimSpace(want) || len(w.Result().Cookies()) > 0 {
			t.Errorf("%+v: %v", who, err)
		}
	}
	for _, text := range []string{"", "x", "a.b.c", strings.Repeat("x", 100_000)} {
		if _, err := a.Of(nil, request(http.MethodGet, &http.Cookie{Name: session.Cookie, Value: text})); !errors.Is(err, session.ErrEnded) {
			t.Errorf("%.20q: %v", text, err)
		}
	}
	if _, err := a.Of(nil, request(http.MethodGet, nil)); !errors.Is(err, session.ErrNone) {
		t.Errorf("without a cookie: %v", err)
	}
	if _, err := session.OfToken(c.State(), begun(t, a, ann(c.State())).Value, time.Now()); !errors.Is(err, session.ErrEnded) {
		t.Errorf("a cookie is a token: %v", err)
	}
}

// TestSetIdle: administrators say how long a session lasts without a request.
func TestSetIdle(t *testing.T) {
	c, now := newCluster(t), time.Now()
	a := &session.Sessions{Cluster: c, Now: func() time.Time { return now }}
	for minutes, want := range map[int]bool{0: false, -1: false, 721: false, 1: true} {
		if err := session.SetIdle(t.Context(), c, "ann", minutes); (err == nil) != want {
			t.Errorf("%d minutes: %v", minutes, err)
		}
	}
	cookie := begun(t, a, ann(c.State()))
	now = now.Add(50 * time.Second)
	w := httptest.NewRecorder()
	if _, err := a.Of(w, request(http.MethodGet, cookie)); err != nil || len(w.Result().Cookies()) != 1 {
		t.Errorf("it isn't renewed: %v", err)
	}
	now = now.Add(11 * time.Second)
	if _, err := a.Of(nil, request(http.MethodGet, cookie)); !errors.Is(err, session.ErrEnded) {
		t.Errorf("after a minute: %v", err)
	}
}

// TestManyLogouts checks that a session stays revoked when the list of revocations overflows.
func TestManyLogouts(t *testing.T) {
	c, now := newCluster(t), time.Now()
	a := &session.Sessions{Cluster: c, Now: func() time.Time { return now }}
	logout := func() *http.Cookie {
		cookie := begun(t, a, ann(c.State()))
		if err := a.End(httptest.NewRecorder(), request(http.MethodPost, cookie, "Sec-Fetch-Site", "same-origin")); err != nil {
			t.Fatal(err)
		}
		now = now.Add(time.Second)
		return cookie
	}
	ended := []*http.Cookie{logout(), logout()}
	active := begun(t, a, ann(c.State()))
	c.Set(t, func(s *state.State) {
		var all map[string]int64
		s.Other("sessions_ended", &all)
		for i := range 998 {
			all[strconv.Itoa(i)] = now.Add(session.Longest + time.Minute).Unix()
		}
		if err := s.SetOther("sessions_ended", all); err != nil {
			t.Error(err)
		}
	})
	for i, cookie := range append(ended, logout(), logout()) {
		if _, err := a.Of(nil, request(http.MethodGet, cookie)); !errors.Is(err, session.ErrEnded) {
			t.Errorf("revoked session %d: %v", i, err)
		}
	}
	if _, err := a.Of(nil, request(http.MethodGet, active)); err != nil {
		t.Errorf("the active session: %v", err)
	}
}
