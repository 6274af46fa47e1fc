package directory

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/go-ldap/ldap/v3"
)

// This file supports LDAP logins whose configured user template is an Active Directory account name
// instead of a distinguished name (DN).
//
// Active Directory accepts two more kinds of name in a bind: alice@corp.example and CORP\alice. They
// are not DNs, so reading the user's groups requires a search for the entry. The "Who am I?"
// operation is no alternative, because Active Directory answers it with CORP\alice again.
//
// The search might find another entry than the one that the server chose for the bind, for example
// a namesake of a user in a trusted domain. The password is therefore checked against that entry too.

var accountName = regexp.MustCompile(`^([^=@\\]+@[^=@\\ ,]+|[^=@\\,]+\\[^=@\\]+)$`)

// isAccountName reports whether a bind name, or a template for one, has the form NAME@DOMAIN or
// DOMAIN\NAME.
func isAccountName(text string) bool { return accountName.MatchString(text) }

// checkBindName returns an error unless text is a DN or an account name.
func checkBindName(text string) error {
	if isAccountName(text) {
		return nil
	}
	if err := checkDN(text); err != nil {
		return fmt.Errorf(`%w; expected a DN, NAME@DOMAIN or DOMAIN\NAME`, err)
	}
	return nil
}

// fillAccountName sets the name for the user's bind from a template for an account name.
func (a *attempt) fillAccountName() error {
	a.dn = fill(a.conf.UserDN, func(name string) string { return name }, a.name, "")
	if !isAccountName(a.dn) { // such names have no escape syntax
		a.rejection = `the name contains @, \ or =: enter it without a domain`
		return ErrWrong
	}
	return nil
}

// resolveAccount replaces an account name by the DN of its entry, if finding the groups needs one.
// The connection must be bound to someone who may search.
func (a *attempt) resolveAccount() error {
	if !isAccountName(a.conf.UserDN) || a.conf.GroupAttribute == "" && !strings.Contains(a.conf.GroupSearch.Filter, "%D") {
		return nil
	}
	dn, err := a.accountEntry()
	if err != nil {
		return err
	}
	a.dn = dn
	if a.skipPassword {
		return nil
	}
	if err := a.bindUser(); err != nil {
		return err
	}
	return a.rebindService()
}

// accountEntry searches the server's domain for the entry of an account name.
func (a *attempt) accountEntry() (dn string, err error) {
	const domainAttribute = "defaultNamingContext"
	root, err := a.search(Search{Scope: "base"}, "(objectClass=*)", 1, domainAttribute)
	if err != nil {
		return "", err
	}
	var domain Search
	if len(root) == 1 {
		domain.Base = root[0].GetEqualFoldAttributeValue(domainAttribute)
	}
	if domain.Base == "" {
		return "", errors.New("cannot look up the user's entry, because the server reports no " + domainAttribute + ": configure a user search instead of the template")
	}
	// Like Active Directory, prefer an explicit principal name to the implicit one.
	var filters []string
	name, _, isPrincipal := strings.Cut(a.dn, "@")
	if isPrincipal {
		filters = []string{"(userPrincipalName=" + ldap.EscapeFilter(a.dn) + ")"}
	} else {
		_, name, _ = strings.Cut(a.dn, `\`)
	}
	for _, filter := range append(filters, "(sAMAccountName="+ldap.EscapeFilter(name)+")") {
		found, err := a.search(domain, filter, 2, "")
		switch {
		case err != nil:
			return "", err
		case len(found) > 1 || len(found) == 1 && found[0].DN == "":
			return "", fmt.Errorf("%s does not identify exactly one entry below %s", oneLine(filter), oneLine(domain.Base))
		case len(found) == 1:
			return found[0].DN, nil
		}
	}
	a.rejection = "no entry below " + oneLine(domain.Base) + " belongs to " + oneLine(a.dn)
	return "", ErrWrong
}
