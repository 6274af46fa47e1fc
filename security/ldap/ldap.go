// Package ldap authenticates a server's clients against an LDAP directory. [Logins] configures
// package directory, and maps each directory group to an ACL user. A client gets the combined
// permissions of its groups' users.
//
// Logins are neither stored on disk nor shared between nodes. The directives and the ACL users are
// the same on all nodes of a cluster, so each node reaches the same result independently.
package ldap

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/directory"
	"github.com/quorate/quorate/security"
)

// Directives lists the configuration directives that Open reads.
var Directives = []string{"quorate-ldap-servers", "quorate-ldap-starttls", "quorate-ldap-ca-cert", "quorate-ldap-bind-dn", config.LDAPBindPassword,
	"quorate-ldap-user-dn", "quorate-ldap-user-search", "quorate-ldap-group-attribute", "quorate-ldap-group-search", "quorate-ldap-timeout", "quorate-ldap-cache-ttl"}

// GroupsDirective is the directive that maps directory groups to ACL users.
const GroupsDirective = "quorate-ldap-groups"

// Open returns the directory that a configuration describes, nil if there is none.
func Open(s *config.Settings) (*directory.Directory, error) {
	l := &s.LDAP
	if len(l.Servers) == 0 {
		return nil, nil
	}
	c := directory.Config{Servers: l.Servers, StartTLS: l.StartTLS, BindDN: l.BindDN, BindPassword: l.BindPassword,
		UserDN: l.UserDN, UserSearch: search(l.UserSearch), GroupAttribute: l.GroupAttribute, GroupSearch: search(l.GroupSearch),
		Timeout: time.Duration(l.Timeout) * time.Second, CacheFor: time.Duration(l.CacheTTL) * time.Second}
	if l.GroupAttribute == "" && len(l.GroupSearch) == 0 {
		return nil, errors.New("no way to find a user's groups is configured: set quorate-ldap-group-attribute or quorate-ldap-group-search")
	}
	if l.CACert != "" {
		cas, err := loadCAs(s)
		if err != nil {
			return nil, err
		}
		c.TLS = &tls.Config{RootCAs: cas, MinVersion: tls.VersionTLS12}
	}
	d, err := directory.Open(c)
	if err != nil {
		return nil, fmt.Errorf("LDAP directory: %w", err)
	}
	return d, nil
}

// loadCAs returns the CAs of quorate-ldap-ca-cert, which is either PEM text or a file name.
func loadCAs(s *config.Settings) (*x509.CertPool, error) {
	if !strings.Contains(s.LDAP.CACert, "-----BEGIN ") {
		return certs.Trust{File: s.Path(s.LDAP.CACert)}.Load()
	}
	cas := x509.NewCertPool()
	if !cas.AppendCertsFromPEM([]byte(s.LDAP.CACert)) {
		return nil, errors.New("quorate-ldap-ca-cert has no certificate in PEM form")
	}
	return cas, nil
}

// search parses a search directive, which is empty or has a base, a filter and an optional scope.
func search(words []string) directory.Search {
	if len(words) == 0 {
		return directory.Search{}
	}
	return directory.Search{Base: words[0], Filter: words[1], Scope: append(slices.Clone(words), "")[2]}
}

// Mappings returns the configured mapping from directory groups to ACL users.
func Mappings(s *config.Settings) (all []directory.Mapping) {
	for pair := range slices.Chunk(s.LDAP.Groups, 2) {
		all = append(all, directory.Mapping{Group: pair[0], Role: pair[1]})
	}
	return all
}

// Logins authenticates directory users. It implements transport.Directory, and is safe for
// concurrent use.
type Logins struct {
	users    *security.Users
	warn     func(msg string, args ...any)
	source   atomic.Pointer[source]
	mappings atomic.Pointer[[]directory.Mapping]

	mu     sync.Mutex
	warned time.Time // time of the last warning; guarded by mu
}

// source is the configured directory, or the error in its configuration. The zero value means that
// LDAP is off.
type source struct {
	directory *directory.Directory
	problem   error
}

// NewLogins returns the Logins for a configuration. If that is invalid, for example because a file
// is missing, it logs a warning. Directory logins then fail, but ACL users are unaffected.
func NewLogins(users *security.Users, s *config.Settings, warn func(msg string, args ...any)) *Logins {
	l := &Logins{users: users, warn: warn}
	if err := l.use(s); err != nil {
		l.source.Store(&source{problem: err})
		l.mapGroups(s)
		l.report(err)
	}
	return l
}

// Follow applies later CONFIG SET changes of the LDAP directives. It calls review when logged-in
// directory users may have lost permissions.
func (l *Logins) Follow(cfg *config.Config, review func()) {
	cfg.OnApply(func(_, next *config.Settings) error { return l.use(next) }, Directives...)
	cfg.OnApply(func(_, next *config.Settings) error { l.mapGroups(next); return nil }, GroupsDirective)
	for _, name := range []string{Directives[0], GroupsDirective} {
		cfg.OnChange(name, func(*config.Settings) { review() })
	}
}

// use switches to the directory and group mapping of a configuration.
func (l *Logins) use(s *config.Settings) error {
	d, err := Open(s)
	if err != nil {
		return err
	}
	l.source.Store(&source{directory: d})
	l.mapGroups(s)
	return nil
}

// mapGroups applies the group mapping, including to open sessions. Without a directory, the mapping
// is empty.
func (l *Logins) mapGroups(s *config.Settings) {
	var all []directory.Mapping
	if len(s.LDAP.Servers) > 0 {
		all = Mappings(s)
	}
	l.mappings.Store(&all)
	l.users.MappingChanged()
}

// On implements transport.Directory.
func (l *Logins) On() bool { return *l.source.Load() != source{} }

const (
	noAnswer = "TRYAGAIN the LDAP directory does not respond; see the server's log for the reason"
	noGroup  = "NOPERM the LDAP directory knows this user, but none of the user's groups has permissions on this server"
)

// Login implements transport.Directory.
func (l *Logins) Login(ctx context.Context, name, password string) (u *security.User, refusal string, undecided bool) {
	from := l.source.Load()
	switch {
	case from.problem != nil:
		l.report(from.problem)
		return nil, noAnswer, true
	case from.directory == nil:
		return nil, "", false
	}
	// Reject names that are invalid for ACL users, which would garble CLIENT LIST and ACL LOG.
	if _, err := l.users.NewMember(name, nil); err != nil {
		return nil, "", false
	}
	groups, err := from.directory.Authenticate(ctx, name, password)
	switch {
	case errors.Is(err, directory.ErrWrong):
		return nil, "", false
	case err != nil:
		if ctx.Err() == nil {
			l.report(err)
		}
		return nil, noAnswer, true
	}
	u, _ = l.users.NewMember(name, func() []string { return directory.RolesOf(*l.mappings.Load(), groups) })
	if u.Gone() {
		return nil, noGroup, false
	}
	return u, "", false
}

// reportEvery is the minimum interval between warnings about an unavailable directory.
const reportEvery = 10 * time.Second

func (l *Logins) report(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.warned) >= reportEvery {
		l.warned = now
		l.warn("the LDAP directory does not respond: only ACL users can log in", "reason", err, "to-do", "run quorate ldap test NAME to see which step fails")
	}
}
