package transport

import (
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/quorate/quorate/security"
)

// A directory user is one that an LDAP server has authenticated. Such a server accepts many
// spellings of one name, so CLIENT KILL USER must match all of them to close all of a user's
// sessions.

// userTest returns the test for the USER option of CLIENT LIST and CLIENT KILL. It matches the
// sessions of user, an ACL user or nil, and those of directory users with any spelling of name.
func userTest(user *security.User, name string) clientTest {
	name = directoryName(name)
	return func(c *Session, _ *info, _ *library) bool {
		u := c.User()
		return u == user || u.IsMember() && directoryName(u.Name) == name
	}
}

// directoryName returns the form in which a directory compares names. It ignores case, compatibility
// forms such as full-width letters, invisible characters and surrounding space (RFC 4518).
func directoryName(name string) string {
	visible := strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cf, unicode.Variation_Selector) {
			return -1
		}
		return r
	}, name)
	return strings.TrimSpace(cases.Fold().String(norm.NFKC.String(visible)))
}
