package sso

import (
	"errors"
	"fmt"
	"strconv"
)

// The default claims for the user's name and groups.
const (
	emailClaim  = "email"
	groupsClaim = "groups"
)

// verifiedClaim tells whether the provider has verified the email address.
const verifiedClaim = "email_verified"

// unverified reports whether claims deny that the address was verified. Some providers, such as
// Amazon Cognito, send the value as a string.
func unverified(claims map[string]any) bool {
	verified, _ := strconv.ParseBool(fmt.Sprint(claims[verifiedClaim])) // false for any other value
	return claims[verifiedClaim] != nil && !verified
}

// tooManyGroups reports whether a token refers to the groups instead of listing them, as those of
// Entra ID do for users with many groups.
func (p *Provider) tooManyGroups(claims map[string]any) bool {
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	return elsewhere[p.conf.GroupsClaim] != nil
}

// person returns the user whom verified claims describe.
func (p *Provider) person(claims map[string]any) (who Person, err error) {
	who.Name, _ = claims[p.conf.NameClaim].(string)
	switch {
	case who.Name == "":
		return Person{}, fmt.Errorf("the provider's ID token has no claim %q, which is configured as the user name", p.conf.NameClaim)
	case p.conf.NameClaim == emailClaim && unverified(claims): // the address may be someone else's
		return Person{}, fmt.Errorf("the provider has not verified the email address %q", truncate(who.Name))
	}
	switch groups := claims[p.conf.GroupsClaim].(type) {
	case nil:
		if p.tooManyGroups(claims) {
			return Person{}, errors.New("the user has more groups than the provider includes in a token: configure it to send only the groups assigned to this application")
		}
	case string:
		who.Groups = []string{groups}
	case []any:
		for _, g := range groups {
			name, ok := g.(string)
			if !ok {
				return Person{}, fmt.Errorf("the claim %q in the provider's ID token contains a value that is not a string", p.conf.GroupsClaim)
			}
			who.Groups = append(who.Groups, name)
		}
	default:
		return Person{}, fmt.Errorf("the claim %q in the provider's ID token is not a list of names", p.conf.GroupsClaim)
	}
	return who, nil
}
