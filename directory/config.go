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

// Config says where a directory is, and how users and their groups are found in it.
//
// Texts with placeholders have %u for the name that somebody gives, %D for the DN of the user that was found, and %% for a percent sign.
// What stands in their place is escaped, so that it can't be anything but a name.
type Config struct {
	// Servers are ldap://host:port and ldaps://host:port, all with the same entries. They are asked in this order.
	Servers  []string
	StartTLS bool        // has connections to ldap:// encrypted before anything is said
	TLS      *tls.Config // whom to trust; without ServerName certificates are for the host of the URL. nil: the system's CAs

	// The account that searches: a DN, NAME@DOMAIN or DOMAIN\NAME. Empty: searches are anonymous.
	BindDN, BindPassword string

	// A user is found by one of them.
	UserDN     string // with %u, in one of the forms of BindDN
	UserSearch Search // its filter has %u

	// His groups are found by one of them.
	GroupAttribute string // of the user's entry, such as memberOf
	GroupSearch    Search // its filter has %D or %u

	Timeout  time.Duration // for a login at one server; 0: 5 s
	CacheFor time.Duration // for which a login that was right is right without asking; 0: it is asked for each
}

// Search finds entries below a DN.
type Search struct {
	Base   string
	Filter string // with or without the parentheses around all of it
	Scope  string // base, one or subtree; "": subtree
}

// IsZero reports whether nothing was said.
func (s Search) IsZero() bool { return s == Search{} }

// defaultTimeout is that of Config.Timeout.
const defaultTimeout = 5 * time.Second

var scopes = map[string]int{"base": ldap.ScopeBaseObject, "one": ldap.ScopeSingleLevel, "subtree": ldap.ScopeWholeSubtree, "": ldap.ScopeWholeSubtree}

// Check returns what is wrong with the configuration, as far as it shows without asking the directory.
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
	if err := checkText(c.UserDN, "u"); err != nil {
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

// check looks at a search. It must have one of the placeholders in letters, and no others.
func (s Search) check(letters string) error {
	if err := checkText(s.Filter, letters); err != nil {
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

// checkText looks at the placeholders of a text: those in letters may be there, and one must.
func checkText(text, letters string) error {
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

// fill puts a name and a DN in the place of placeholders, each once: what they bring isn't looked at.
func fill(text string, escape func(string) string, name, dn string) string {
	return strings.NewReplacer("%%", "%", "%u", escape(name), "%D", escape(dn)).Replace(text)
}

// parseServer reads the URL of a server.
func parseServer(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	bare := err == nil && u.User == nil && strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == ""
	if !bare || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Hostname() == "" {
		return nil, errors.New("invalid server: expected ldap://host:port or, with TLS, ldaps://host:port")
	}
	return u, nil
}

// address is where a server listens.
func address(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = map[string]string{"ldap": ldap.DefaultLdapPort, "ldaps": ldap.DefaultLdapsPort}[u.Scheme]
	}
	return net.JoinHostPort(u.Hostname(), port)
}
