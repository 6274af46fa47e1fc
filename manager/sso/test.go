package sso

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
)

// Test checks each step of a login that can be checked without a browser. It works even if single
// sign-on is configured but disabled.
func Test(ctx context.Context, s *state.State) ([]ldap.Result, error) {
	c := Of(s)
	if c == nil {
		return nil, notConfigured()
	}
	conf, err := c.config(&s.Cluster)
	if err != nil {
		return nil, err
	}
	p, err := Open(conf)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	var all []ldap.Result
	failed := false
	step := func(name string, try func() (string, error)) {
		if failed {
			all = append(all, ldap.Result{Step: name, Skipped: true})
			return
		}
		text, err := try()
		if failed = err != nil; failed {
			text = err.Error()
		}
		all = append(all, ldap.Result{Step: name, OK: !failed, Text: text})
	}
	step("provider found", func() (string, error) {
		_, err := p.discover()
		return c.Issuer.ID, err
	})
	step("keys found", func() (string, error) { return p.checkKeys(ctx) })
	step("client ID and secret right", func() (string, error) { return c.OIDC.ClientID, p.checkCredentials(ctx) })
	step("groups stand for roles", func() (string, error) { return mappedGroups(s) })
	if !failed && p.omitsGroupsScope() {
		all = append(all, ldap.Result{Step: "groups requested", Skipped: true,
			Text: `the provider offers the scope "groups", which is not requested: if logins have no groups, as with Okta, set scopes=groups`})
	}
	return append(all, ldap.Result{Step: "address known there", Skipped: true, Text: "only a real login can verify that the provider redirects back to " + conf.Callback}), nil
}

// omitsGroupsScope reports whether the provider offers the scope "groups" and it is not requested.
// It is not added automatically, because Keycloak refuses a scope that is not assigned to the client.
func (p *Provider) omitsGroupsScope() bool {
	var says struct {
		Scopes []string `json:"scopes_supported"`
	}
	return p.metadata.Claims(&says) == nil && slices.Contains(says.Scopes, "groups") && !slices.Contains(p.conf.Scopes, "groups")
}

// checkKeys verifies that the provider publishes signing keys, and returns their URL.
func (p *Provider) checkKeys(ctx context.Context) (string, error) {
	var says struct {
		Keys string `json:"jwks_uri"`
	}
	if err := p.metadata.Claims(&says); err != nil {
		return "", shortenError(err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, says.Keys, nil)
	if err != nil {
		return "", shortenError(err)
	}
	answer, err := p.client.Do(r)
	if err != nil {
		return "", shortenError(err)
	}
	defer answer.Body.Close()
	set := jose.JSONWebKeySet{}
	if err := json.NewDecoder(answer.Body).Decode(&set); err != nil || len(set.Keys) == 0 {
		return "", fmt.Errorf("no signing keys found at %s (%s)", truncate(says.Keys), answer.Status)
	}
	return says.Keys, nil
}

// checkCredentials tests the client ID and secret by exchanging an invalid authorization code. The
// provider authenticates the client first, so an error about the code means that they are correct.
func (p *Provider) checkCredentials(ctx context.Context) error {
	_, err := p.oauth(p.metadata).Exchange(oidc.ClientContext(ctx, p.client), "a-test", oauth2.VerifierOption(oauth2.GenerateVerifier()))
	var refused *oauth2.RetrieveError
	if !errors.As(err, &refused) {
		if err == nil {
			return errors.New("the provider accepted an invalid authorization code, so anyone could log in")
		}
		return shortenError(err)
	}
	if refused.Response.StatusCode == http.StatusUnauthorized || slices.Contains([]string{"invalid_client", "unauthorized_client"}, refused.ErrorCode) {
		return fmt.Errorf("the provider rejected the client ID or secret: %q %q", truncate(refused.ErrorCode), truncate(refused.ErrorDescription))
	}
	if refused.Response.StatusCode >= http.StatusInternalServerError || refused.ErrorCode == "" {
		return shortenError(err)
	}
	return nil
}

// mappedGroups lists the groups that are mapped to roles. It fails if there are none.
func mappedGroups(s *state.State) (string, error) {
	var all []string
	for _, m := range ldap.Mappings(s) {
		all = append(all, m.Group+m.DN)
	}
	if len(all) == 0 {
		return "", errors.New("no group is mapped to a role, so nobody can log in: use \"quorate manager group create\" or POST /v1/ldap_mappings")
	}
	return truncate(strings.Join(all, ", ")), nil
}
