package directory

import (
	"strings"

	"github.com/go-ldap/ldap/v3"
)

// Mapping assigns a role to the members of an LDAP group.
type Mapping struct {
	Group string // Its DN, or its name as the directory reports it.
	Role  string
}

// RolesOf returns the distinct roles of the groups, in the order of the mappings. It ignores case,
// and spaces around the commas of a DN.
func RolesOf(mappings []Mapping, groups []string) (roles []string) {
	in := map[string]bool{}
	for _, g := range groups {
		in[canonical(g)] = true
	}
	has := map[string]bool{}
	for _, m := range mappings {
		if in[canonical(m.Group)] && !has[m.Role] {
			has[m.Role] = true
			roles = append(roles, m.Role)
		}
	}
	return roles
}

// SameGroup reports whether two names denote the same group, by the rules of RolesOf.
func SameGroup(a, b string) bool { return canonical(a) == canonical(b) }

func canonical(group string) string {
	if dn, err := ldap.ParseDN(group); err == nil && len(dn.RDNs) > 0 {
		group = dn.String()
	}
	return strings.ToLower(group)
}

// IsDN reports whether text is a valid, nonempty distinguished name.
func IsDN(text string) bool {
	dn, err := ldap.ParseDN(text)
	return err == nil && len(dn.RDNs) > 0
}
