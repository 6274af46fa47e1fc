package sso

import (
	"context"
	"errors"
	"fmt"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// addUserInfo adds the name and the groups from the provider's UserInfo endpoint to claims, if the ID
// token lacks them. In the code flow a provider may send them only there (OpenID Connect Core, 5.4),
// as Okta does. Claims of the ID token take precedence.
func (p *Provider) addUserInfo(ctx context.Context, found *oidc.Provider, access *oauth2.Token, claims map[string]any) error {
	name, groups := p.conf.NameClaim, p.conf.GroupsClaim
	if claims[name] != nil && (claims[groups] != nil || p.tooManyGroups(claims)) || found.UserInfoEndpoint() == "" {
		return nil
	}
	var more map[string]any
	var info *oidc.UserInfo
	err := checkURL(found.UserInfoEndpoint())
	if err == nil {
		info, err = found.UserInfo(ctx, oauth2.StaticTokenSource(access))
	}
	if err == nil {
		err = info.Claims(&more)
	}
	if err != nil {
		return fmt.Errorf("the ID token lacks %q or %q, and the provider's UserInfo request failed: %w", name, groups, shortenError(err))
	}
	if info.Subject == "" || info.Subject != claims["sub"] { // OpenID Connect Core, 5.3.2
		return errors.New("the provider's UserInfo response describes a different user than the ID token")
	}
	// email_verified describes the address beside it, and no other.
	address, _ := claims[emailClaim].(string)
	if more[verifiedClaim] != nil && (address == "" || address == info.Email && claims[verifiedClaim] == nil) {
		claims[verifiedClaim] = more[verifiedClaim]
	}
	for _, claim := range []string{name, groups} {
		if claims[claim] == nil {
			claims[claim] = more[claim]
		}
	}
	return nil
}
