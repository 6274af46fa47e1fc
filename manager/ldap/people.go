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

// ErrNone is returned where nobody of a directory can log in to the managers.
var ErrNone = errors.New("LDAP is not enabled for the managers")

// People are those whom the directory knows. It implements access.Directory. Safe for concurrent use.
type People struct {
	State func() *state.State

	mu   sync.Mutex
	text []byte // of the settings that open is for
	open *directory.Directory
}

// Authenticate returns somebody's groups, of which RolesOf makes roles. The error is directory.ErrWrong if the directory doesn't let him
// in, and ErrNone where there is none.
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

// directory returns that of a state. It is opened anew when the settings have changed, and forgets then who has logged in.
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

// Result is how a step of a login went.
type Result struct {
	Step    string `json:"step"`
	OK      bool   `json:"ok"`
	Skipped bool   `json:"skipped,omitempty"`
	Text    string `json:"text"`
}

// Test says which step of a login fails, with settings that need not be in force. Without a password it finds which roles somebody has.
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
