package config

import (
	"errors"
	"slices"
	"strings"
)

// LDAP holds the directives for LDAP authentication. Package security/ldap converts them to a
// directory.Config.
type LDAP struct {
	Servers              []string
	StartTLS             bool
	CACert               string // PEM text, or a file (see Settings.Path)
	BindDN, BindPassword string
	UserDN               string
	UserSearch           []string // base DN, filter and optional scope
	GroupAttribute       string
	GroupSearch          []string // as UserSearch
	Groups               []string // pairs of a group and the ACL user whose permissions it gets
	Timeout              int64    // seconds
	CacheTTL             int64    // seconds
}

// LDAPBindPassword is the name of the directive whose value is a secret.
const LDAPBindPassword = "quorate-ldap-bind-password"

// ldapTable lists the LDAP directives. Without quorate-ldap-servers they have no effect, and only
// their syntax is checked.
var ldapTable = []directive{
	{name: "quorate-ldap-servers", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.Servers }, anyNumber},
		doc: "The URLs of the LDAP servers (`ldap://host:port` or `ldaps://host:port`), separated by " +
			"spaces. All of them must have the same users. For a name that is not an ACL user, `AUTH` " +
			"queries the first server that responds. See [LDAP](ldap.md).\n" +
			"If empty, LDAP authentication is disabled, and clients that logged in through LDAP are " +
			"disconnected."},
	{name: "quorate-ldap-starttls", def: "no", flags: needsHook,
		value: boolean(func(s *Settings) *bool { return &s.LDAP.StartTLS }),
		doc: "Whether to encrypt `ldap://` connections with STARTTLS before sending a password (`yes` " +
			"or `no`)."},
	{name: "quorate-ldap-ca-cert", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.CACert }),
		doc: "The CA certificates used to verify the LDAP servers: either PEM text, or the path of a " +
			"PEM file that exists on every node. If empty, the system's CAs are used. The file is " +
			"read whenever a `quorate-ldap-*` directive other than `quorate-ldap-groups` changes."},
	{name: "quorate-ldap-bind-dn", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.BindDN }),
		doc: "The distinguished name (DN) of the service account used for searches. Active Directory " +
			"also accepts `NAME@DOMAIN` and `DOMAIN\\NAME`. If empty, searches are anonymous."},
	{name: LDAPBindPassword, def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.BindPassword }),
		doc:   "The password of the service account in `quorate-ldap-bind-dn`."},
	{name: "quorate-ldap-user-dn", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.UserDN }),
		doc: "The template for a user's DN, in which `%u` is the name that the client sends, for " +
			"example `uid=%u,ou=users,dc=example`. Active Directory also accepts `%u@corp.example` " +
			"and `CORP\\%u`. If empty, the DN is found with `quorate-ldap-user-search`."},
	{name: "quorate-ldap-user-search", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.UserSearch }, searchWords},
		doc: "The search that finds a user's entry: a base DN, a filter in which `%u` is the user " +
			"name, and an optional scope (`base`, `one`, or the default `subtree`). An example is " +
			"`ou=users,dc=example (uid=%u)`. The search must return exactly one entry. Use it if you " +
			"cannot derive the DN from the name with `quorate-ldap-user-dn`."},
	{name: "quorate-ldap-group-attribute", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.GroupAttribute }),
		doc: "The attribute of a user's entry that lists the user's groups, such as `memberOf`. If " +
			"empty, the groups are found with `quorate-ldap-group-search`."},
	{name: "quorate-ldap-group-search", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.GroupSearch }, searchWords},
		doc: "The search that finds a user's groups: a base DN, a filter and an optional scope. In the " +
			"filter, `%D` is the user's DN and `%u` is the user name. An example is " +
			"`ou=groups,dc=example (uniqueMember=%D)`. Use it if user entries do not list their " +
			"groups."},
	{name: "quorate-ldap-groups", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.Groups }, pairsOfWords},
		doc: "Maps LDAP groups to permissions, as pairs of a group DN and an ACL user. Quote a DN that " +
			"contains spaces. Members of the group log in under their own names and get the " +
			"permissions of that ACL user. A member of several groups gets their combined " +
			"permissions.\n" +
			"A disabled ACL user grants no permissions. If the ACL user has no password, clients " +
			"cannot log in as that user directly."},
	{name: "quorate-ldap-timeout", def: "5", flags: needsHook,
		value: integer(1, 60, func(s *Settings) *int64 { return &s.LDAP.Timeout }),
		doc: "How long to wait for an LDAP server during a login before trying the next server, in " +
			"seconds, from 1 to 60."},
	{name: "quorate-ldap-cache-ttl", def: "300", flags: needsHook,
		value: integer(0, 24*3600, func(s *Settings) *int64 { return &s.LDAP.CacheTTL }),
		doc: "How long a successful LDAP login is cached, in seconds, up to 86400. During this time, " +
			"the same name and password are accepted without a query, even if no LDAP server is " +
			"reachable. 0 disables the cache. Lower the value if a password change must take effect " +
			"sooner."},
}

// quotedWords is a list of arguments that may contain spaces. Such arguments are quoted, also in
// CONFIG SET and CONFIG GET.
type quotedWords struct {
	at    func(*Settings) *[]string
	check func(words []string) error
}

func (v quotedWords) set(s *Settings, args []string, _ bool) error {
	if len(args) == 1 && args[0] == "" {
		args = nil
	}
	if err := v.check(args); err != nil {
		return err
	}
	*v.at(s) = slices.Clone(args)
	return nil
}

func (v quotedWords) get(s *Settings) string {
	words := make([]string, len(*v.at(s)))
	for i, w := range *v.at(s) {
		words[i] = quoteIfNeeded(w)
	}
	return strings.Join(words, " ")
}

func (v quotedWords) lines(s *Settings, name string) []string {
	if len(*v.at(s)) == 0 {
		return []string{name + ` ""`}
	}
	return []string{name + " " + v.get(s)}
}

func anyNumber([]string) error { return nil }

func searchWords(words []string) error {
	if n := len(words); n != 0 && n != 2 && n != 3 {
		return errors.New("invalid search: expected a base DN, a filter and an optional scope")
	}
	return nil
}

func pairsOfWords(words []string) error {
	if len(words)%2 != 0 {
		return errors.New("expected pairs of a group DN and an ACL user; quote names that contain spaces")
	}
	return nil
}
