package sso

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// Settings configure single sign-on. They follow Redis Enterprise's object for SAML, with the
// fields specific to OpenID Connect in OIDC.
type Settings struct {
	ControlPlane bool    `json:"control_plane"`         // enables single sign-on to the managers
	Enforced     bool    `json:"enforce_control_plane"` // only administrators may use a password
	Protocol     string  `json:"protocol"`
	Issuer       Issuer  `json:"issuer"`
	Service      Service `json:"service"`
	OIDC         OIDC    `json:"oidc"`
}

// Issuer identifies the provider.
type Issuer struct {
	ID     string `json:"id"`                // URL
	CACert string `json:"ca_cert,omitempty"` // PEM; "" means the system's CAs
}

// Service holds the URLs at which browsers reach this cluster.
type Service struct {
	Address string `json:"address"` // https://HOST:PORT
	// Login and Callback are derived from Address. They are ignored in requests.
	Login    string `json:"login_url,omitempty"`
	Callback string `json:"callback_url,omitempty"`
}

// OIDC holds this cluster's client credentials, the claims to read and additional scopes to
// request.
type OIDC struct {
	ClientID     string   `json:"client_id"`
	ClientSecret string   `json:"client_secret"`
	NameClaim    string   `json:"name_claim"`
	GroupsClaim  string   `json:"groups_claim"`
	Scopes       []string `json:"scopes"`
}

const (
	protocol      = "oidc"
	settingsField = "sso" // the key in State.Others
	consolePort   = 8443  // the default port in Service.Address
)

// The paths that a browser visits during a login.
const (
	LoginPath    = "/v1/cluster/sso/login"
	CallbackPath = "/v1/cluster/sso/callback"
)

// Of returns the settings of a cluster, nil if there are none.
func Of(s *state.State) *Settings {
	c := &Settings{}
	if !s.Other(settingsField, c) {
		return nil
	}
	return c
}

// Vouched returns a fingerprint of the settings that determine users' identities, or "" if single
// sign-on is disabled. Sessions use it to detect that these settings have changed.
func Vouched(s *state.State) string {
	c := Of(s)
	if c == nil || !c.ControlPlane {
		return ""
	}
	return trust.Digest(fmt.Sprintf("%q", []string{c.Issuer.ID, c.OIDC.ClientID, c.OIDC.NameClaim, c.OIDC.GroupsClaim}))
}

// Enforced reports whether only administrators may log in to the managers with a password.
func Enforced(s *state.State) bool {
	c := Of(s)
	return c != nil && c.ControlPlane && c.Enforced
}

// defaultSettings returns the settings to which the first update is applied.
func defaultSettings(s *state.State) *Settings {
	return &Settings{ControlPlane: true, Protocol: protocol, OIDC: OIDC{NameClaim: emailClaim, GroupsClaim: groupsClaim, Scopes: []string{}},
		Service: Service{Address: "https://" + net.JoinHostPort(s.Cluster.Name, strconv.Itoa(consolePort))}}
}

// config converts the settings to a Config for Open.
func (c *Settings) config(cluster *state.Cluster) (Config, error) {
	key, err := trust.Key(cluster, "single sign-on")
	if err != nil {
		return Config{}, err
	}
	conf := Config{Issuer: c.Issuer.ID, ClientID: c.OIDC.ClientID, ClientSecret: c.OIDC.ClientSecret, Callback: c.Service.Address + CallbackPath,
		NameClaim: c.OIDC.NameClaim, GroupsClaim: c.OIDC.GroupsClaim, Scopes: c.OIDC.Scopes, Key: key}
	if c.Issuer.CACert == "" {
		return conf, nil
	}
	cas := x509.NewCertPool()
	if !cas.AppendCertsFromPEM([]byte(c.Issuer.CACert)) {
		return conf, fmt.Errorf("issuer.ca_cert contains no PEM certificate")
	}
	way := http.DefaultTransport.(*http.Transport).Clone()
	way.TLSClientConfig = &tls.Config{RootCAs: cas, MinVersion: tls.VersionTLS12}
	conf.Client = &http.Client{Transport: way}
	return conf, nil
}

// maxScopes limits the number of additional scopes.
const maxScopes = 20

// check validates the settings without contacting the provider.
func (c *Settings) check(cluster *state.Cluster) *state.Problem {
	at, err := url.Parse(c.Service.Address)
	switch {
	case c.Protocol != protocol:
		return state.Invalid("invalid_param", "protocol: %.40q is not supported; use oidc (OpenID Connect)", c.Protocol)
	case c.Issuer.ID == "" || c.OIDC.ClientID == "":
		return state.Invalid("missing_field", "issuer.id (the provider's URL) and oidc.client_id (this cluster's client ID at the provider) are required")
	case err != nil || at.Path != "" || at.RawQuery != "":
		return state.Invalid("invalid_param", "service.address: %.200q must be a URL without a path, such as https://console.example.com:8443", c.Service.Address)
	case len(c.OIDC.Scopes) > maxScopes || slices.ContainsFunc(c.OIDC.Scopes, func(one string) bool { return one == "" || strings.ContainsAny(one, " \"\\") }):
		return state.Invalid("invalid_param", "oidc.scopes: expected at most %d scopes, each a single word", maxScopes)
	}
	conf, err := c.config(cluster)
	if err == nil {
		_, err = Open(conf)
	}
	if err != nil {
		return state.Invalid("invalid_param", "%v", err)
	}
	return nil
}

// redacted returns the settings for an API response: with the login and callback URLs, and with the
// secret hidden.
func (c *Settings) redacted() any {
	if c == nil {
		return map[string]any{}
	}
	now := *c
	now.Service.Login, now.Service.Callback = c.Service.Address+LoginPath, c.Service.Address+CallbackPath
	if now.OIDC.ClientSecret != "" {
		now.OIDC.ClientSecret = Hidden
	}
	now.OIDC.Scopes = append([]string{}, c.OIDC.Scopes...)
	return &now
}

// describeChanges lists the changed settings for the event log, or returns "" if there are none. It
// omits the values of secrets and certificates.
func describeChanges(was, is *Settings) string {
	if was == nil {
		was = &Settings{}
	}
	var all []string
	for _, one := range []struct{ name, was, is string }{
		{"control_plane", strconv.FormatBool(was.ControlPlane), strconv.FormatBool(is.ControlPlane)},
		{"enforce_control_plane", strconv.FormatBool(was.Enforced), strconv.FormatBool(is.Enforced)},
		{"issuer", was.Issuer.ID, is.Issuer.ID}, {"address", was.Service.Address, is.Service.Address}, {"client_id", was.OIDC.ClientID, is.OIDC.ClientID},
		{"name_claim", was.OIDC.NameClaim, is.OIDC.NameClaim}, {"groups_claim", was.OIDC.GroupsClaim, is.OIDC.GroupsClaim},
		{"scopes", strings.Join(was.OIDC.Scopes, " "), strings.Join(is.OIDC.Scopes, " ")},
	} {
		if one.was != one.is {
			all = append(all, fmt.Sprintf("%s %s, was %s", one.name, cmp.Or(one.is, "-"), cmp.Or(one.was, "-")))
		}
	}
	if was.OIDC.ClientSecret != is.OIDC.ClientSecret {
		all = append(all, "client_secret changed")
	}
	if was.Issuer.CACert != is.Issuer.CACert {
		all = append(all, "ca_cert changed")
	}
	return strings.Join(all, "; ")
}
