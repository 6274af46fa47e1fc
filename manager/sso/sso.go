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

// Config says who the provider is, and what he calls this cluster.
type Config struct {
	Issuer       string // URL; what is behind it describes the provider
	ClientID     string
	ClientSecret string // "": the provider wants none
	Callback     string // URL of this cluster to which people come back; the provider must know it
	NameClaim    string // what in a token is the name; "": email
	GroupsClaim  string // what in a token are the groups; "": groups
	Scopes       []string
	Key          []byte           // 32 bytes, the same on all machines
	Client       *http.Client     // nil: one that trusts the CAs of the system
	Now          func() time.Time // nil: time.Now
}

// Person is who has come back.
type Person struct {
	Name   string
	Groups []string
}

// Provider is a provider of OpenID Connect. Safe for concurrent use.
type Provider struct {
	conf   Config
	seal   cipher.AEAD
	client *http.Client

	mu      sync.Mutex // held while the provider is asked who he is
	found   *oidc.Provider
	problem error // why that failed last
	asked   time.Time
}

const (
	cookieName = "quorate-sso"
	patience   = 10 * time.Minute // how long somebody may take at the provider
	answersIn  = 10 * time.Second // the provider
	askAgain   = 5 * time.Second  // after he has given no answer

	describedFor = time.Hour
	maxAnswer    = 1 << 20 // bytes
	maxBack      = 1 << 10 // bytes of the page to go on with
)

// Open returns the provider that a configuration names. He isn't asked yet.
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
	return &Provider{conf: conf, seal: seal, client: bounded(conf.Client)}, nil
}

// checkURL takes URLs with TLS, and others on this machine.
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

// Start sends somebody to the provider. back is the page of this server with which he is to go on; others are taken for "/".
func (p *Provider) Start(w http.ResponseWriter, r *http.Request, back string) error {
	found, err := p.discover()
	if err != nil {
		return err
	}
	v := visit{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Back: local(back), Until: p.conf.Now().Add(patience).Unix()}
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	http.SetCookie(w, p.cookie(base64.RawURLEncoding.EncodeToString(p.seal.Seal(nil, nil, text, []byte(cookieName))), patience))
	w.Header().Set("Cache-Control", "no-store")
	http.Redirect(w, r, p.oauth(found).AuthCodeURL(v.State, oidc.Nonce(v.Nonce), oauth2.S256ChallengeOption(v.Verifier)), http.StatusFound)
	return nil
}

// Stray is why a request belongs to no login. Anybody can send such ones.
type Stray struct{ text string }

func (s Stray) Error() string { return s.text }

// Finish returns who has come back from the provider to Config.Callback, and the page to go on with.
func (p *Provider) Finish(w http.ResponseWriter, r *http.Request) (who Person, back string, err error) {
	v, err := p.visitOf(r)
	if err != nil {
		return who, "", err
	}
	http.SetCookie(w, p.cookie("", -time.Second)) // it was for this once
	q := r.URL.Query()
	if subtle.ConstantTimeCompare([]byte(q.Get("state")), []byte(v.State)) != 1 {
		return who, "", Stray{"the response does not match the login that this browser started: log in again"}
	}
	if refusal := q.Get("error"); refusal != "" {
		return who, "", fmt.Errorf("the provider refused the login: %q %q", cut(refusal), cut(q.Get("error_description")))
	}
	found, err := p.discover()
	if err != nil {
		return who, "", err
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(r.Context(), p.client), answersIn)
	defer cancel()
	answer, err := p.oauth(found).Exchange(ctx, q.Get("code"), oauth2.VerifierOption(v.Verifier))
	if err != nil {
		return who, "", fmt.Errorf("the provider rejected the authorization code: %w", shortened(err))
	}
	raw, ok := answer.Extra("id_token").(string)
	if !ok {
		return who, "", errors.New("the provider sent no ID token: it did not treat the request as an OpenID Connect login")
	}
	token, err := found.Verifier(&oidc.Config{ClientID: p.conf.ClientID, Now: p.conf.Now}).Verify(ctx, raw)
	if err != nil {
		return who, "", fmt.Errorf("the provider's ID token: %w", shortened(err))
	}
	if subtle.ConstantTimeCompare([]byte(token.Nonce), []byte(v.Nonce)) != 1 {
		return who, "", errors.New("the provider's ID token is for another login")
	}
	var claims map[string]any
	if err := token.Claims(&claims); err != nil {
		return who, "", fmt.Errorf("the provider's ID token: %w", shortened(err))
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

// visit is what this server has to know when somebody comes back.
type visit struct {
	State    string `json:"state"`
	Nonce    string `json:"nonce"`
	Verifier string `json:"verifier"`
	Back     string `json:"back"`
	Until    int64  `json:"until"` // Unix time
}

func (p *Provider) visitOf(r *http.Request) (v visit, err error) {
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

// cookie returns one that the browser also sends when the provider's page leads here.
func (p *Provider) cookie(value string, age time.Duration) *http.Cookie {
	u, _ := url.Parse(p.conf.Callback) // Open has read it
	return &http.Cookie{Name: cookieName, Value: value, Path: u.EscapedPath(), MaxAge: int(age.Seconds()),
		HttpOnly: true, Secure: u.Scheme == "https", SameSite: http.SameSiteLaxMode}
}

// local returns a page of this server, "/" for what leads elsewhere.
func local(page string) string {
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

// authStyle returns how this cluster proves who it is. The library would try both ways, and a code is good for one try.
func (p *Provider) authStyle(found *oidc.Provider) oauth2.AuthStyle {
	var says struct {
		Methods []string `json:"token_endpoint_auth_methods_supported"`
	}
	_ = found.Claims(&says) // without it the default counts: OpenID Connect Discovery, 3
	if p.conf.ClientSecret == "" || len(says.Methods) > 0 && !slices.Contains(says.Methods, "client_secret_basic") {
		return oauth2.AuthStyleInParams
	}
	return oauth2.AuthStyleInHeader
}

// discover returns the provider as he describes himself. He is asked anew once in a while, as he may have moved his pages. While he gives no answer that
// isn't done for everybody who comes, and what he has said before counts.
func (p *Provider) discover() (*oidc.Provider, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.found != nil && time.Since(p.asked) < describedFor {
		return p.found, nil
	}
	if p.found == nil && p.problem != nil && time.Since(p.asked) < askAgain {
		return nil, p.problem
	}
	found, err := oidc.NewProvider(oidc.ClientContext(context.Background(), p.client), p.conf.Issuer)
	p.asked, p.problem = time.Now(), nil
	if err != nil && p.found != nil {
		return p.found, nil
	}
	if err != nil {
		p.problem = fmt.Errorf("OpenID Connect discovery failed for the provider %s: %w", p.conf.Issuer, shortened(err))
		return nil, p.problem
	}
	p.found = found
	return found, nil
}
