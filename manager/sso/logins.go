package sso

import (
	"bytes"
	"net/http"
	"net/url"
	"sync"

	"github.com/quorate/quorate/manager/state"
)

// Logins handles browser logins through the identity provider that is currently configured in the
// cluster's state. It is safe for concurrent use.
type Logins struct {
	State func() *state.State

	mu       sync.Mutex
	settings []byte // the JSON from which cached was built
	caKey    string // the CA key from which cached's cookie key was derived
	cached   *Provider
}

// provider returns the configured provider. It creates a new one, which repeats discovery, if the
// settings or the CA key have changed.
func (l *Logins) provider() (*Provider, *Settings, error) {
	s := l.State()
	if s == nil {
		return nil, nil, &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster", Busy: true}
	}
	c := Of(s)
	if c == nil || !c.ControlPlane {
		return nil, nil, notConfigured()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if text := s.Others[settingsField]; l.cached == nil || !bytes.Equal(l.settings, text) || l.caKey != s.Cluster.Authority.Key {
		conf, err := c.config(&s.Cluster)
		if err != nil {
			return nil, nil, err
		}
		if l.cached, err = Open(conf); err != nil {
			return nil, nil, err
		}
		l.settings, l.caKey = text, s.Cluster.Authority.Key
	}
	return l.cached, c, nil
}

func notConfigured() error {
	return &state.Problem{Code: "sso_not_configured", Text: "single sign-on is not configured: use \"quorate manager sso set\" or PUT /v1/cluster/sso", Missing: true}
}

// Start redirects a browser to the provider. The query parameter "back" is the local path to open
// after the login.
//
// The provider redirects back to one fixed address, and a browser sends the login cookie only to
// the host that set it. A browser that starts at another host is therefore redirected to that
// address first. This happens only once, because a proxy that rewrites Host would cause a loop.
func (l *Logins) Start(w http.ResponseWriter, r *http.Request) error {
	p, c, err := l.provider()
	if err != nil {
		return err
	}
	q := r.URL.Query()
	if at, err := url.Parse(c.Service.Address); err == nil && at.Host != r.Host && q.Get("moved") == "" {
		w.Header().Set("Cache-Control", "no-store")
		http.Redirect(w, r, c.Service.Address+LoginPath+"?"+url.Values{"moved": {"1"}, "back": {localPath(q.Get("back"))}}.Encode(), http.StatusFound)
		return nil
	}
	return p.Start(w, r, q.Get("back"))
}

// Finish handles the provider's callback. It returns the authenticated user and the local path to
// open next.
func (l *Logins) Finish(w http.ResponseWriter, r *http.Request) (who Person, back string, err error) {
	p, _, err := l.provider()
	if err != nil {
		return who, "", err
	}
	return p.Finish(w, r)
}
