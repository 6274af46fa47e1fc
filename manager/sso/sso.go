// Package sso implements single sign-on with OpenID Connect. A user authenticates at the [Provider]
// and returns with a code, which the manager exchanges for the user's name and groups ([Person]).
// Groups are mapped to roles elsewhere.
//
// The flow follows section 3.1 of OpenID Connect Core, with PKCE (RFC 7636). The state of a pending
// login is kept in a cookie that is sealed with a cluster-wide key. The user can therefore return
// to any machine, and unauthenticated clients cannot exhaust a manager's memory. The cookie also
// binds the login to one browser, so a link cannot log a victim in as another user.
package sso

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// Config describes an identity provider and this cluster's registration with it.
type Config struct {
	Issuer       string // the base URL for discovery
	ClientID     string
	ClientSecret string // "" for a public client
	Callback     string // the redirect URI, which must be registered with the provider
	NameClaim    string // the claim with the user name; defaults to "email"
	GroupsClaim  string // the claim with the groups; defaults to "groups"
	Scopes       []string
	Key          []byte           // encrypts the cookie; 32 bytes, the same on all machines
	Client       *http.Client     // if nil, the system's CAs are trusted
	Now          func() time.Time // nil: time.Now
}

// Person is a user whom the provider has authenticated.
type Person struct {
	Name   string
	Groups []string
}

// Provider is a client of an OpenID Connect provider. It is safe for concurrent use.
type Provider struct {
	conf   Config
	seal   cipher.AEAD
	client *http.Client

	mu          sync.Mutex // held during discovery
	metadata    *oidc.Provider
	lastErr     error // why discovery failed, while metadata is nil
	lastAttempt time.Time
}

const (
	cookieName     = "quorate-sso"
	loginTimeout   = 10 * time.Minute // for the user to log in at the provider
	requestTimeout = 10 * time.Second // for a request to the provider
	discoveryRetry = 5 * time.Second  // the pause after a failed initial discovery

	discoveryTTL = time.Hour
	maxResponse  = 1 << 20 // bytes
	maxBack      = 1 << 10 // bytes of the path to open after a login
)

// Open validates conf and returns a Provider. It does not contact the provider.
func Open(conf Config) (*Provider, error) {
	for what, text := range map[string]string{"issuer": conf.Issuer, "callback": conf.Callback} {
		if err := checkURL(text); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
	}
	if conf.ClientID == "" {
		return nil, errors.New("the client ID is missing")
	}
	block, err := aes.NewCipher(conf.Key)
	if err != nil || len(conf.Key) != 32 {
		return nil, errors.New("the key for cookies must have 32 bytes")
	}
	seal, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	if conf.NameClaim == "" {
		conf.NameClaim = emailClaim
	}
	if conf.GroupsClaim == "" {
		conf.GroupsClaim = groupsClaim
	}
	if conf.Now == nil {
		conf.Now = time.Now
	}
	return &Provider{conf: conf, seal: seal, client: restrictedClient(conf.Client)}, nil
}

// checkURL accepts https URLs, and http URLs of loopback hosts.
func checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil || u.Fragment != "" {
		return fmt.Errorf("%.200q is not a valid URL, such as https://login.example.com", text)
	}
	ip := net.ParseIP(u.Hostname())
	if here := u.Hostname() == "localhost" || ip != nil && ip.IsLoopback(); u.Scheme != "https" && (u.Scheme != "http" || !here) {
		return fmt.Errorf("%.200q must use https, or an attacker on the network could log in as any user", text)
	}
	return nil
}

// Start sets the login cookie and redirects the browser to the provider. back is the local path to
// open after the login; any other URL is replaced by "/".
func (p *Provider) Start(w http.ResponseWriter, r *http.Request, back string) error {
	found, err := p.discover()
	if err != nil {
		return err
	}
	v := pendingLogin{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Back: localPath(back), Until: p.conf.Now().Add(loginTimeout).Unix()}
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	http.SetCookie(w, p.cookie(base64.RawURLEncoding.EncodeToString(p.seal.Seal(nil, nil, text, []byte(cookieName))), loginTimeout))
	w.Header().Set("Cache-Control", "no-store")
	http.Redirect(w, r, p.oauth(found).AuthCodeURL(v.State, oidc.Nonce(v.Nonce), oauth2.S256ChallengeOption(v.Verifier)), http.StatusFound)
	return nil
}

// Stray is the error for a callback that matches no pending login. Any unauthenticated client can
// cause it.
type Stray struct{ text string }

func (s Stray) Error() string { return s.text }

// Finish handles a request to Config.Callback: it exchanges the authorization code and verifies the
// ID token. It returns the user and the local path to open next.
func (p *Provider) Finish(w http.ResponseWriter, r *http.Request) (who Person, back string, err error) {
	v, err := p.pendingLoginOf(r)
	if err != nil {
		return who, "", err
	}
	http.SetCookie(w, p.cookie("", -time.Second)) // delete the cookie
	q := r.URL.Query()
	if subtle.ConstantTimeCompare([]byte(q.Get("state")), []byte(v.State)) != 1 {
		return who, "", Stray{"the response does not match the login that this browser started: log in again"}
	}
	if refusal := q.Get("error"); refusal != "" {
		return who, "", fmt.Errorf("the provider refused the login: %q %q", truncate(refusal), truncate(q.Get("error_description")))
	}
	found, err := p.discover()
	if err != nil {
		return who, "", err
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(r.Context(), p.client), requestTimeout)
	defer cancel()
	answer, err := p.oauth(found).Exchange(ctx, q.Get("code"), oauth2.VerifierOption(v.Verifier))
	if err != nil {
		return who, "", fmt.Errorf("the provider rejected the authorization code: %w", shortenError(err))
	}
	raw, ok := answer.Extra("id_token").(string)
	if !ok {
		return who, "", errors.New("the provider sent no ID token: it did not treat the request as an OpenID Connect login")
	}
	token, err := found.Verifier(&oidc.Config{ClientID: p.conf.ClientID, Now: p.conf.Now}).Verify(ctx, raw)
	if err != nil {
		return who, "", fmt.Errorf("the provider's ID token: %w", shortenError(err))
	}
	if subtle.ConstantTimeCompare([]byte(token.Nonce), []byte(v.Nonce)) != 1 {
		return who, "", errors.New("the provider's ID token is for another login")
	}
	var claims map[string]any
	if err := token.Claims(&claims); err != nil {
		return who, "", fmt.Errorf("the provider's ID token: %w", shortenError(err))
	}
	if azp, ok := claims["azp"].(string); ok && azp != p.conf.ClientID { // OpenID Connect Core, 3.1.3.7
		return who, "", errors.New("the provider's ID token was issued for another client")
	}
	if err := p.addUserInfo(ctx, found, answer, claims); err != nil {
		return who, "", err
	}
	who, err = p.person(claims)
	return who, v.Back, err
}

// pendingLogin is the content of the login cookie, which Finish needs to verify the callback.
type pendingLogin struct {
	State    string `json:"state"`
	Nonce    string `json:"nonce"`
	Verifier string `json:"verifier"`
	Back     string `json:"back"`
	Until    int64  `json:"until"` // Unix time
}

func (p *Provider) pendingLoginOf(r *http.Request) (v pendingLogin, err error) {
	lost := Stray{"this browser has not started a login, or the login has expired: log in again"}
	c, err := r.Cookie(cookieName)
	if err != nil {
		return v, lost
	}
	sealed, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil {
		return v, lost
	}
	text, err := p.seal.Open(nil, nil, sealed, []byte(cookieName))
	if err != nil || json.Unmarshal(text, &v) != nil || p.conf.Now().Unix() > v.Until {
		return v, lost
	}
	return v, nil
}

// cookie returns the login cookie. SameSite is Lax, so that the browser sends it when the provider
// redirects back.
func (p *Provider) cookie(value string, age time.Duration) *http.Cookie {
	u, _ := url.Parse(p.conf.Callback) // Open has validated it
	return &http.Cookie{Name: cookieName, Value: value, Path: u.EscapedPath(), MaxAge: int(age.Seconds()),
		HttpOnly: true, Secure: u.Scheme == "https", SameSite: http.SameSiteLaxMode}
}

// localPath returns page if it is a path on this server, and "/" otherwise, to prevent open
// redirects.
func localPath(page string) string {
	u, err := url.Parse(page)
	here := err == nil && !u.IsAbs() && u.Host == ""
	if !here || len(page) > maxBack || !strings.HasPrefix(page, "/") || strings.HasPrefix(page, "//") || strings.Contains(page, `\`) {
		return "/"
	}
	return page
}

func (p *Provider) oauth(found *oidc.Provider) *oauth2.Config {
	to := found.Endpoint()
	to.AuthStyle = p.authStyle(found)
	return &oauth2.Config{ClientID: p.conf.ClientID, ClientSecret: p.conf.ClientSecret, Endpoint: to, RedirectURL: p.conf.Callback,
		Scopes: append([]string{oidc.ScopeOpenID, "profile", "email"}, p.conf.Scopes...)}
}

// authStyle chooses how to send the client credentials. The library's autodetection would try both
// styles, but an authorization code is valid for only one attempt.
func (p *Provider) authStyle(found *oidc.Provider) oauth2.AuthStyle {
	var says struct {
		Methods []string `json:"token_endpoint_auth_methods_supported"`
	}
	_ = found.Claims(&says) // on error the default applies (OpenID Connect Discovery, 3)
	if p.conf.ClientSecret == "" || len(says.Methods) > 0 && !slices.Contains(says.Methods, "client_secret_basic") {
		return oauth2.AuthStyleInParams
	}
	return oauth2.AuthStyleInHeader
}

// discover returns the provider's metadata, and refreshes it after discoveryTTL because endpoints
// can change. If a refresh fails, the old metadata is used for another discoveryTTL. If there is
// none, the error is cached for discoveryRetry, so that not every login contacts the provider.
func (p *Provider) discover() (*oidc.Provider, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.metadata != nil && time.Since(p.lastAttempt) < discoveryTTL {
		return p.metadata, nil
	}
	if p.metadata == nil && p.lastErr != nil && time.Since(p.lastAttempt) < discoveryRetry {
		return nil, p.lastErr
	}
	found, err := oidc.NewProvider(oidc.ClientContext(context.Background(), p.client), p.conf.Issuer)
	p.lastAttempt, p.lastErr = time.Now(), nil
	if err != nil && p.metadata != nil {
		return p.metadata, nil
	}
	if err != nil {
		p.lastErr = fmt.Errorf("OpenID Connect discovery failed for the provider %s: %w", p.conf.Issuer, shortenError(err))
		return nil, p.lastErr
	}
	p.metadata = found
	return found, nil
}
