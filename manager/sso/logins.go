package sso

import (
	"bytes"
	"net/http"
	"net/url"
	"sync"

	"github.com/quorate/quorate/manager/state"
)

// Logins are those by the provider of a cluster. Safe for concurrent use.
type Logins struct {
	State func() *state.State

	mu   sync.Mutex
	text []byte // of the settings that open is for
	key  string // of the authority, from which that for cookies follows
	open *Provider
}

// provider returns that of the cluster. He is asked anew who he is when the settings have changed.
func (l *Logins) provider() (*Provider, *Settings, error) {
	s := l.State()
	if s == nil {
		return nil, nil, &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster", Busy: true}
	}
	c := Of(s)
	if c == nil || !c.ControlPlane {
		return nil, nil, absent()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if text := s.Others[settingsField]; l.open == nil || !bytes.Equal(l.text, text) || l.key != s.Cluster.Authority.Key {
		conf, err := c.config(&s.Cluster)
		if err != nil {
			return nil, nil, err
		}
		if l.open, err = Open(conf); err != nil {
			return nil, nil, err
		}
		l.text, l.key = text, s.Cluster.Authority.Key
	}
	return l.open, c, nil
}

func absent() error {
	return &state.Problem{Code: "sso_not_configured", Text: "single sign-on is not configured: use \"quorate manager sso set\" or PUT /v1/cluster/sso", Missing: true}
}

// Start sends a browser to the provider. The parameter back is the page of this server to go on with.
//
// The provider sends people to one address only, and cookies stay with the host that has set them. So who begins at another one, such as that of his
// favourite machine, is sent there first: once, as a proxy may have changed the name.
func (l *Logins) Start(w http.ResponseWriter, r *http.Request) error {
	p, c, err := l.provider()
	if err != nil {
		return err
	}
	q := r.URL.Query()
	if at, err := url.Parse(c.Service.Address); err == nil && at.Host != r.Host && q.Get("moved") == "" {
		w.Header().Set("Cache-Control", "no-store")
		http.Redirect(w, r, c.Service.Address+LoginPath+"?"+url.Values{"moved": {"1"}, "back": {local(q.Get("back"))}}.Encode(), http.StatusFound)
		return nil
	}
	return p.Start(w, r, q.Get("back"))
}

// Finish returns who has come back from the provider, and the page to go on with.
func (l *Logins) Finish(w http.ResponseWriter, r *http.Request) (who Person, back string, err error) {
	p, _, err := l.provider()
	if err != nil {
		return who, "", err
	}
	return p.Finish(w, r)
}
