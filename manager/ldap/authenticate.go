package ldap

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/quorate/quorate/directory"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

// ErrNone is returned if LDAP logins to the managers are disabled.
var ErrNone = errors.New("LDAP is not enabled for the managers")

// People authenticates LDAP users who log in to the manager. It implements access.Directory. Safe
// for concurrent use.
type People struct {
	State func() *state.State

	mu   sync.Mutex
	text []byte // the encoded settings from which open was created
	open *directory.Directory
}

// Authenticate checks a user's password and returns the user's groups, which RolesOf maps to roles.
// It returns directory.ErrWrong for rejected credentials, and ErrNone if LDAP is disabled.
func (p *People) Authenticate(ctx context.Context, name, password string) (groups []string, err error) {
	d, err := p.directory(p.State())
	if err != nil {
		return nil, err
	}
	groups, err = d.Authenticate(ctx, name, password)
	switch {
	case errors.Is(err, directory.ErrWrong):
		return nil, err
	case err != nil:
		return nil, &state.Problem{Code: "directory_unavailable", Text: "LDAP logins are unavailable: " + err.Error(), Busy: true}
	}
	return groups, nil
}

// directory returns the LDAP client for the settings in s. If they have changed, it creates a new
// client, which discards the cached logins.
func (p *People) directory(s *state.State) (*directory.Directory, error) {
	c := Of(s)
	if c == nil || !c.ControlPlane {
		return nil, ErrNone
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if text := s.Others[settingsField]; p.open == nil || !bytes.Equal(p.text, text) {
		conf, err := c.config()
		if err != nil {
			return nil, err
		}
		if p.open, err = directory.Open(conf); err != nil {
			return nil, err
		}
		p.text = text
	}
	return p.open, nil
}

// Result is the outcome of one step of a test login.
type Result struct {
	Step    string `json:"step"`
	OK      bool   `json:"ok"`
	Skipped bool   `json:"skipped,omitempty"`
	Text    string `json:"text"`
}

// Test tries a login with the stored settings, even if LDAP logins are disabled, and reports each
// step. Without a password, it only looks up the user's roles.
func Test(ctx context.Context, s *state.State, name, password string) ([]Result, error) {
	c := Of(s)
	if c == nil {
		return nil, &state.Problem{Code: "ldap_not_configured", Text: "LDAP is not configured: use \"quorate manager ldap set\" or PUT /v1/cluster/ldap", Missing: true}
	}
	conf, err := c.config()
	if err != nil {
		return nil, err
	}
	d, err := directory.Open(conf)
	if err != nil {
		return nil, err
	}
	var all []Result
	for _, r := range d.Test(ctx, name, password, func(groups []string) (names []string) {
		for _, id := range RolesOf(s, access.LDAP, groups) {
			names = append(names, s.Roles[id].Name)
		}
		return names
	}) {
		all = append(all, Result{r.Step.String(), r.OK, r.Skipped, r.Text})
	}
	return all, nil
}
