package config

import (
	"errors"
	"slices"
	"strings"
)

// LDAP are the directives about a directory of users; package security/ldap explains them to package directory.
type LDAP struct {
	Servers              []string
	StartTLS             bool
	CACert               string // in PEM form, or a file: see Settings.Path
	BindDN, BindPassword string
	UserDN               string
	UserSearch           []string // base, filter, and perhaps scope
	GroupAttribute       string
	GroupSearch          []string // as UserSearch
	Groups               []string // pairs of a group and the user of ACL that stands for it
	Timeout              int64    // seconds
	CacheTTL             int64    // seconds
}

// LDAPBindPassword is the name of the directive whose value is a secret.
const LDAPBindPassword = "quorate-ldap-bind-password"

// ldapTable lists the directives about a directory of users. Without quorate-ldap-servers none has an effect, and none is checked for more
// than its form.
var ldapTable = []directive{
	{name: "quorate-ldap-servers", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.Servers }, anyNumber},
		doc: "Servers of a directory, ldap://host:port or ldaps://host:port, all with the same users. `AUTH` asks the first that answers for names that aren't users of ACL: see [LDAP](ldap.md). " +
			"Empty: nobody logs in so, and who has is disconnected."},
	{name: "quorate-ldap-starttls", def: "no", flags: needsHook,
		value: boolean(func(s *Settings) *bool { return &s.LDAP.StartTLS }),
		doc:   "Have connections to ldap:// encrypted (STARTTLS) before a password is sent."},
	{name: "quorate-ldap-ca-cert", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.CACert }),
		doc: "Certificates of the CAs that those of the servers come from, in PEM form, or a file with them that all nodes have. Empty: the CAs of the system. " +
			"The file is read when a quorate-ldap directive changes."},
	{name: "quorate-ldap-bind-dn", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.BindDN }),
		doc:   "DN of the service account that searches, or for Active Directory `NAME@DOMAIN` or `DOMAIN\\NAME`. Empty: searches are anonymous."},
	{name: LDAPBindPassword, def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.BindPassword }),
		doc:   "Its password."},
	{name: "quorate-ldap-user-dn", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.UserDN }),
		doc:   "DN of a user, with %u for the name that a client gives: uid=%u,ou=users,dc=example. For Active Directory also `%u@corp.example` or `CORP\\%u`. Empty: quorate-ldap-user-search finds it."},
	{name: "quorate-ldap-user-search", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.UserSearch }, searchWords},
		doc:   "How a user is found: the DN below which he is, a filter with %u, and base, one or subtree (the default), as in \"ou=users,dc=example (uid=%u)\". It must find one entry."},
	{name: "quorate-ldap-group-attribute", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.LDAP.GroupAttribute }),
		doc:   "Attribute of a user that names his groups, such as memberOf. Empty: quorate-ldap-group-search finds them."},
	{name: "quorate-ldap-group-search", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.GroupSearch }, searchWords},
		doc:   "How the groups of a user are found, as in \"ou=groups,dc=example (uniqueMember=%D)\": %D is his DN, %u his name."},
	{name: "quorate-ldap-groups", def: `""`, flags: multi | quoted | needsHook,
		value: quotedWords{func(s *Settings) *[]string { return &s.LDAP.Groups }, pairsOfWords},
		doc: "Pairs of a group's DN and a user of ACL: who is in the group may do what that user may, under his own name. Of several groups the rights add up. " +
			"A DN with spaces stands in quotes. A user that is off counts for nothing; one without a password lets nobody in himself."},
	{name: "quorate-ldap-timeout", def: "5", flags: needsHook,
		value: integer(1, 60, func(s *Settings) *int64 { return &s.LDAP.Timeout }),
		doc:   "Seconds that a server has for a login. Then the next one is asked."},
	{name: "quorate-ldap-cache-ttl", def: "300", flags: needsHook,
		value: integer(0, 24*3600, func(s *Settings) *int64 { return &s.LDAP.CacheTTL }),
		doc:   "Seconds for which a name and password that were right are right without a question, also while no server answers. 0: each login asks."},
}

// quotedWords is a directive with several arguments that may have spaces in them: they stand in quotes then, also in CONFIG SET and CONFIG GET.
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
		return errors.New("a search has a base, a filter and perhaps a scope")
	}
	return nil
}

func pairsOfWords(words []string) error {
	if len(words)%2 != 0 {
		return errors.New("each group needs a user that stands for it; a name with spaces stands in quotes")
	}
	return nil
}
