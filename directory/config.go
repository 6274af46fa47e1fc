package directory

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"
)

// Config describes the LDAP servers, and how to find users and their groups there.
//
// In templates and filters, %u is the login name, %D is the user's DN, and %% is a percent sign.
// Values are escaped in DNs and filters, to prevent injection.
type Config struct {
	// Servers lists ldap://host:port and ldaps://host:port URLs in the order in which they are
	// tried. All servers must have the same entries.
	Servers  []string
	StartTLS bool        // Upgrades ldap:// connections to TLS before any other request.
	TLS      *tls.Config // Nil trusts the system's CAs. ServerName defaults to the URL's host.

	// The service account for searches: a DN, NAME@DOMAIN or DOMAIN\NAME. Without one, searches are
	// anonymous before the user's bind, and run as the user after it.
	BindDN, BindPassword string

	// Exactly one of these locates the user.
	UserDN     string // A template with %u, in one of the forms of BindDN.
	UserSearch Search // Its filter contains %u.

	// At most one of these locates the user's groups.
	GroupAttribute string // An attribute of the user's entry, such as memberOf.
	GroupSearch    Search // Its filter contains %D or %u.

	Timeout  time.Duration // The limit for a login at one server. Zero means 5 s.
	CacheFor time.Duration // How long a successful login is cached. Zero disables that.
}

// Search finds entries below a DN.
type Search struct {
	Base   string
	Filter string // The outer parentheses are optional.
	Scope  string // base, one or subtree (the default)
}

// IsZero reports whether the search is not configured.
func (s Search) IsZero() bool { return s == Search{} }

const defaultTimeout = 5 * time.Second

var scopes = map[string]int{"base": ldap.ScopeBaseObject, "one": ldap.ScopeSingleLevel, "subtree": ldap.ScopeWholeSubtree, "": ldap.ScopeWholeSubtree}

// Check validates the configuration without contacting a server.
func (c *Config) Check() error {
	if len(c.Servers) == 0 {
		return errors.New("no server is configured")
	}
	for i, text := range c.Servers {
		u, err := parseServer(text)
		switch {
		case err != nil:
			return err
		case c.StartTLS && u.Scheme == "ldaps":
			return fmt.Errorf("%s already uses TLS: STARTTLS applies only to ldap://", text)
		case slices.Contains(c.Servers[:i], text):
			return fmt.Errorf("%s is listed twice", text)
		}
	}
	if err := checkBindName(c.BindDN); err != nil {
		return fmt.Errorf("DN of the service account: %w", err)
	}
	if (c.BindDN == "") != (c.BindPassword == "") {
		return errors.New("the service account needs a DN and a password")
	}
	return errors.Join(c.checkUsers(), c.checkGroups())
}

func (c *Config) checkUsers() error {
	switch {
	case c.UserDN == "" && c.UserSearch.IsZero():
		return errors.New("no way to find users is configured: set a DN template or a user search")
	case c.UserDN != "" && !c.UserSearch.IsZero():
		return errors.New("set either a DN template or a search for users, not both")
	case c.UserDN == "":
		if err := c.UserSearch.check("u"); err != nil {
			return fmt.Errorf("search for users: %w", err)
		}
		return nil
	}
	if err := checkPlaceholders(c.UserDN, "u"); err != nil {
		return fmt.Errorf("template for the DN of users: %w", err)
	}
	if err := checkBindName(fill(c.UserDN, ldap.EscapeDN, "x", "")); err != nil {
		return fmt.Errorf("template for the DN of users: %w", err)
	}
	return nil
}

func (c *Config) checkGroups() error {
	switch {
	case c.GroupAttribute != "" && !c.GroupSearch.IsZero():
		return errors.New("set either a user attribute or a search for groups, not both")
	case strings.Trim(c.GroupAttribute, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-;._") != "":
		return fmt.Errorf("invalid attribute name %q", c.GroupAttribute)
	case c.GroupSearch.IsZero():
		return nil
	}
	if err := c.GroupSearch.check("uD"); err != nil {
		return fmt.Errorf("search for groups: %w", err)
	}
	return nil
}

// check validates a search. Its filter must have at least one of the placeholders in letters, and
// no others.
func (s Search) check(letters string) error {
	if err := checkPlaceholders(s.Filter, letters); err != nil {
		return err
	}
	if err := checkDN(s.Base); err != nil {
		return err
	}
	if _, ok := scopes[s.Scope]; !ok {
		return fmt.Errorf("invalid scope %q: expected base, one or subtree", s.Scope)
	}
	if _, err := ldap.CompileFilter(s.filled("x", "x=x")); err != nil {
		return fmt.Errorf("invalid filter %q: %w", s.Filter, err)
	}
	return nil
}

// filled returns the filter for a user.
func (s Search) filled(name, dn string) string {
	text := fill(s.Filter, ldap.EscapeFilter, name, dn)
	if !strings.HasPrefix(text, "(") {
		text = "(" + text + ")"
	}
	return text
}

func checkDN(dn string) error {
	if _, err := ldap.ParseDN(dn); err != nil {
		return fmt.Errorf("invalid DN %q: %w", dn, err)
	}
	return nil
}

// checkPlaceholders requires that text has at least one of the placeholders in letters, and no
// others.
func checkPlaceholders(text, letters string) error {
	found := false
	for i := 0; i < len(text); i++ {
		if text[i] != '%' {
			continue
		}
		i++
		switch {
		case i < len(text) && text[i] == '%':
		case i < len(text) && strings.IndexByte(letters, text[i]) >= 0:
			found = true
		default:
			return fmt.Errorf("%q has a %% that is followed by neither %% nor %s", text, strings.Join(strings.Split(letters, ""), " nor "))
		}
	}
	if !found {
		return fmt.Errorf("%q has no %%%s, so it would be the same for every user", text, strings.Join(strings.Split(letters, ""), " and no %"))
	}
	return nil
}

// fill substitutes the escaped name and DN in one pass, so placeholders inside them are not
// expanded.
func fill(text string, escape func(string) string, name, dn string) string {
	return strings.NewReplacer("%%", "%", "%u", escape(name), "%D", escape(dn)).Replace(text)
}

// parseServer parses a server's URL, which may have only a scheme, a host and a port.
func parseServer(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	bare := err == nil && u.User == nil && strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == ""
	if !bare || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Hostname() == "" {
		return nil, errors.New("invalid server: expected ldap://host:port or, with TLS, ldaps://host:port")
	}
	return u, nil
}

// address returns a server's host:port, with the scheme's default port if the URL has none.
func address(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = map[string]string{"ldap": ldap.DefaultLdapPort, "ldaps": ldap.DefaultLdapsPort}[u.Scheme]
	}
	return net.JoinHostPort(u.Hostname(), port)
}
