package sso

import (
	"maps"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/sso/ssotest"
)

// TestGroupsScope checks when the test of the settings suggests the scope "groups".
func TestGroupsScope(t *testing.T) {
	provider := ssotest.Start(t)
	for _, c := range []struct {
		offered, requested []string
		want               bool
	}{{nil, nil, false}, {[]string{"openid", "groups"}, nil, true}, {[]string{"groups"}, []string{"groups"}, false}} {
		provider.Offer(c.offered...)
		p, err := Open(Config{Issuer: provider.URL, ClientID: "x", Callback: provider.URL, Scopes: c.requested, Key: make([]byte, 32)})
		if err == nil {
			_, err = p.discover()
		}
		if err != nil || p.omitsGroupsScope() != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// TestUserInfo completes thin ID tokens, and reads email_verified in either form.
func TestUserInfo(t *testing.T) {
	type claims = map[string]any
	const alice, unverified = "alice@example.com", "error: the provider has not verified the email address"
	p := ssotest.Start(t)
	login := cluster(t, p.URL, nil)
	for _, c := range []struct {
		name        string
		token, info claims // changes to the ID token, and the UserInfo response; nil: an error
		want        string
	}{
		{"complete token", nil, nil, alice + ` ["admins"`},
		{"empty list of groups", claims{"groups": []string{}}, nil, alice + " []"},
		{"groups", claims{"groups": nil}, claims{"sub": "17", "email": "bob@example.com", "groups": []string{"ops"}}, alice + ` ["ops"]`},
		{"name", claims{"email": nil}, claims{"sub": "17", "email": alice, "groups": []string{"ops"}}, alice + ` ["admins"`},
		{"unverified name", claims{"email": nil}, claims{"sub": "17", "email": alice, "email_verified": "false"}, unverified},
		{"unverified in UserInfo", claims{"groups": nil, "email_verified": nil}, claims{"sub": "17", "email": alice, "email_verified": false}, unverified},
		{"another user", claims{"groups": nil}, claims{"sub": "18", "groups": []string{"ops"}}, "error: the provider's UserInfo response describes a different user"},
		{"failure", claims{"groups": nil}, nil, "error: the ID token lacks"},
		{"false as a string", claims{"email_verified": "false"}, nil, unverified},
		{"true as a string", claims{"email_verified": "True"}, nil, alice},
		{"nothing about the address", claims{"email_verified": nil}, nil, alice},
	} {
		p.Change(func(token claims, _ *ssotest.Header) { maps.Copy(token, c.token) })
		p.UserInfo(c.info)
		if got := visited(t, browser(), login); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
