package sso

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/sso/ssotest"
)

// cluster is a server that has people log in at a provider.
func cluster(t *testing.T, issuer string, change func(*Config)) (login string) {
	t.Helper()
	mux := http.NewServeMux()
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	conf := Config{Issuer: issuer, ClientID: "quorate", ClientSecret: "s3cret&", Callback: s.URL + "/sso/callback", Key: make([]byte, 32)}
	if change != nil {
		change(&conf)
	}
	p, err := Open(conf)
	if err != nil {
		t.Fatal(err)
	}
	mux.HandleFunc("/login", func(w http.ResponseWriter, r *http.Request) {
		if err := p.Start(w, r, r.FormValue("back")); err != nil {
			fmt.Fprint(w, "error: ", err)
		}
	})
	mux.HandleFunc("/sso/callback", func(w http.ResponseWriter, r *http.Request) {
		if who, back, err := p.Finish(w, r); err != nil {
			fmt.Fprint(w, "error: ", err)
		} else {
			fmt.Fprintf(w, "%s %q to %s", who.Name, who.Groups, back)
		}
	})
	return s.URL + "/login"
}

// browser keeps cookies.
func browser() *http.Client {
	jar, _ := cookiejar.New(nil) // never fails
	return &http.Client{Jar: jar}
}

func visited(t *testing.T, b *http.Client, page string) string {
	t.Helper()
	r, err := b.Get(page)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	return readAll(t, r)
}

func readAll(t *testing.T, r *http.Response) string {
	t.Helper()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestLogin goes to the provider and back.
func TestLogin(t *testing.T) {
	p := ssotest.Start(t)
	login := cluster(t, p.URL, nil)
	for back, want := range map[string]string{"/ui/databases?x=1": "/ui/databases?x=1", "": "/", "//evil.test": "/", "https://evil.test/": "/", `/\evil.test`: "/", "/a\nb": "/"} {
		if got := visited(t, browser(), login+"?back="+url.QueryEscape(back)); got != `alice@example.com ["admins" "Team <A>"] to `+want {
			t.Errorf("back to %q: %s", back, got)
		}
	}
	p = ssotest.Start(t)
	p.PostOnly()
	if got := visited(t, browser(), cluster(t, p.URL, nil)); !strings.HasPrefix(got, "alice@example.com") {
		t.Errorf("with the secret in a form: %s", got)
	}
}

// TestTokens refuses tokens that prove nothing about who has come, and reads those of several providers.
func TestTokens(t *testing.T) {
	p := ssotest.Start(t)
	login, byName := cluster(t, p.URL, nil), cluster(t, p.URL, func(c *Config) { c.NameClaim, c.GroupsClaim = "preferred_username", "roles" })
	set := func(pairs ...any) func(map[string]any, *ssotest.Header) {
		return func(claims map[string]any, _ *ssotest.Header) {
			for i := 0; i < len(pairs); i += 2 {
				claims[pairs[i].(string)] = pairs[i+1]
			}
		}
	}
	for _, c := range []struct {
		name, page, want string
		change           func(map[string]any, *ssotest.Header)
	}{
		{"another program's", login, "error: the provider's ID token: oidc: expected audience", set("aud", "other")},
		{"made for another program", login, "error: the provider's ID token was issued for another client", set("aud", []string{"quorate", "other"}, "azp", "other")},
		{"another provider's", login, "error: the provider's ID token: oidc: id token issued by a different provider", set("iss", "https://other.test")},
		{"an old one", login, "error: the provider's ID token: oidc: token is expired", set("exp", time.Now().Add(-time.Hour).Unix())},
		{"of another login", login, "error: the provider's ID token is for another login", set("nonce", "x")},
		{"without a nonce", login, "error: the provider's ID token is for another login", set("nonce", nil)},
		{"another key", login, "error: the provider's ID token: failed to verify signature", func(_ map[string]any, h *ssotest.Header) { h.Key = p.Other }},
		{"no signature", login, "error: the provider's ID token: ", func(_ map[string]any, h *ssotest.Header) { h.Alg = "none" }},
		{"an address that anybody can enter", login, "error: the provider has not verified the email address", set("email_verified", false)},
		{"nobody", login, `error: the provider's ID token has no claim "email"`, set("email", nil)},
		{"one group", login, `alice@example.com ["staff"] to /`, set("groups", "staff")},
		{"no group", login, `alice@example.com [] to /`, set("groups", nil)},
		{"too many groups", login, "error: the user has more groups", set("groups", nil, "_claim_names", map[string]string{"groups": "src1"},
			"_claim_sources", map[string]any{"src1": map[string]string{"endpoint": "https://other.test"}})},
		{"numbers for groups", login, `error: the claim "groups" in the provider's ID token contains a value`, set("groups", []int{1})},
		{"an object for groups", login, `error: the claim "groups" in the provider's ID token is not a list`, set("groups", map[string]string{"a": "b"})},
		{"other claims", byName, `alice ["x"] to /`, set("preferred_username", "alice", "roles", []string{"x"}, "email_verified", false)},
	} {
		p.Change(c.change)
		if got := visited(t, browser(), c.page); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// TestStrangeVisits: who hasn't begun a login here can't end one, and the provider's words stay text.
func TestStrangeVisits(t *testing.T) {
	p := ssotest.Start(t)
	login := cluster(t, p.URL, nil)
	callback := strings.TrimSuffix(login, "login") + "sso/callback"
	b := browser()
	b.CheckRedirect = func(r *http.Request, _ []*http.Request) error { return http.ErrUseLastResponse }
	r, err := b.Get(login) // as far as to the provider
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
	cookie := r.Cookies()[0]
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteLaxMode || cookie.Path != "/sso/callback" {
		t.Errorf("cookie: %s", cookie)
	}
	to, _ := url.Parse(r.Header.Get("Location"))
	state := to.Query().Get("state")
	if strings.Contains(cookie.Value, state) || strings.Contains(fmt.Sprint(to), "s3cret") {
		t.Error("a secret is to be seen")
	}
	damaged := "A" + cookie.Value[1:]
	if damaged == cookie.Value {
		damaged = "B" + cookie.Value[1:]
	}
	for _, c := range []struct {
		name, query, want string
		cookies           []*http.Cookie
	}{
		{"no cookie", "?code=x&state=" + state, "error: this browser has not started a login", nil},
		{"damaged cookie", "?code=x&state=" + state, "error: this browser has not started a login", []*http.Cookie{{Name: cookie.Name, Value: damaged}}},
		{"another login", "?code=x&state=y", "error: the response does not match", []*http.Cookie{cookie}},
		{"nothing", "", "error: the response does not match", []*http.Cookie{cookie}},
		{"refused", "?error=access_denied&error_description=%3Cscript%3E%0A%22" + strings.Repeat("x", 1000) + "&state=" + state, `error: the provider refused the login: "access_denied" "<script>\n\"xxx`, []*http.Cookie{cookie}},
		{"invented code", "?code=x&state=" + state, "error: the provider rejected the authorization code: oauth2:", []*http.Cookie{cookie}},
	} {
		r, err := http.NewRequest("GET", callback+c.query, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range c.cookies {
			r.AddCookie(k)
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if got := readAll(t, answer); !strings.HasPrefix(got, c.want) || strings.Contains(got, "\n") || len(got) > 1000 {
			t.Errorf("%s: %s", c.name, got)
		}
		answer.Body.Close()
	}
}

// TestLateReturn: a login ends when somebody stays away.
func TestLateReturn(t *testing.T) {
	p := ssotest.Start(t)
	var mu sync.Mutex
	times := []time.Time{time.Now(), time.Now().Add(loginTimeout + time.Minute)}
	login := cluster(t, p.URL, func(c *Config) {
		c.Now = func() time.Time {
			mu.Lock()
			defer mu.Unlock()
			now := times[0]
			times = times[min(1, len(times)-1):]
			return now
		}
	})
	if got := visited(t, browser(), login); !strings.HasPrefix(got, "error: this browser has not started a login, or the login has expired") {
		t.Error(got)
	}
}

// TestBadProviders: what is wrong with a provider is said, and he is asked again later.
func TestBadProviders(t *testing.T) {
	pages := map[string]http.HandlerFunc{
		"404 Not Found":          http.NotFound,
		"the provider redirects": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) },
		"did not match": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"issuer":"https://other.test"}`)
		},
		"failed to decode": func(w http.ResponseWriter, _ *http.Request) {
			for range 100 {
				if _, err := w.Write(make([]byte, maxResponse/10)); err != nil {
					return
				}
			}
		},
	}
	for _, want := range slices.Sorted(maps.Keys(pages)) {
		asked := 0
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { asked++; pages[want](w, r) }))
		login := cluster(t, s.URL, nil)
		for range 3 {
			if got := visited(t, browser(), login); !strings.HasPrefix(got, "error: OpenID Connect discovery failed for the provider "+s.URL) || !strings.Contains(got, want) || len(got) > 1000 {
				t.Errorf("%s: %s", want, got)
			}
		}
		s.Close()
		if asked != 1 {
			t.Errorf("%s: asked %d times", want, asked)
		}
	}
}

// TestOpen refuses what would let others listen.
func TestOpen(t *testing.T) {
	good := Config{Issuer: "https://a.test", ClientID: "x", Callback: "https://b.test/c", Key: make([]byte, 32)}
	if _, err := Open(good); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*Config){
		"must use https": func(c *Config) { c.Issuer = "http://a.test" }, "callback": func(c *Config) { c.Callback = "/c" },
		"client ID": func(c *Config) { c.ClientID = "" }, "32 bytes": func(c *Config) { c.Key = c.Key[:16] },
	} {
		c := good
		change(&c)
		if _, err := Open(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// TestMovedPages: the provider is asked anew after a while, and what he has said before counts while he is away.
func TestMovedPages(t *testing.T) {
	at := "/one"
	var s *httptest.Server
	s = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"issuer":%q,"authorization_endpoint":%q,"jwks_uri":"x"}`, s.URL, at)
	}))
	defer s.Close()
	p, err := Open(Config{Issuer: s.URL, ClientID: "x", Callback: "https://b.test/c", Key: make([]byte, 32)})
	if err != nil {
		t.Fatal(err)
	}
	is := func(want string) {
		t.Helper()
		if found, err := p.discover(); err != nil || found.Endpoint().AuthURL != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
	is("/one")
	at = "/two"
	is("/one")
	p.lastAttempt = time.Now().Add(-2 * discoveryTTL)
	is("/two")
	s.Close()
	p.lastAttempt = time.Now().Add(-2 * discoveryTTL)
	is("/two")
}
