// Package ssotest runs an OpenID Connect provider for tests.
package ssotest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// The client credentials that the provider accepts.
const (
	ClientID = "quorate"
	Secret   = "s3cret&"
)

// Provider is a fake provider with one user: alice@example.com, in the groups "admins" and "Team
// <A>". It logs her in without a prompt.
type Provider struct {
	*httptest.Server
	Other *rsa.PrivateKey // an unpublished key, for tokens with invalid signatures

	mu       sync.Mutex
	key      *rsa.PrivateKey
	codes    map[string]url.Values // the authorization request for each unused code
	postOnly bool
	info     map[string]any // the UserInfo response; nil: an error
	scopes   []string       // scopes_supported
	change   func(claims map[string]any, h *Header)
}

// Header is a JWT header, together with the signing key.
type Header struct {
	Alg string          `json:"alg"`
	Kid string          `json:"kid"`
	Key *rsa.PrivateKey `json:"-"`
}

// Change sets a function that modifies each subsequent ID token before it is signed.
func (p *Provider) Change(change func(claims map[string]any, h *Header)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.change = change
}

// PostOnly makes the provider accept client credentials only in the form body (client_secret_post).
func (p *Provider) PostOnly() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.postOnly = true
}

// UserInfo sets the response of the UserInfo endpoint. With nil, the endpoint fails.
func (p *Provider) UserInfo(claims map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.info = claims
}

// Offer sets the scopes that the provider advertises.
func (p *Provider) Offer(scopes ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scopes = scopes
}

func (p *Provider) userInfo(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.info == nil || r.Header.Get("Authorization") != "Bearer a" {
		answer(w, http.StatusUnauthorized, map[string]string{"error": "invalid_token"})
		return
	}
	answer(w, http.StatusOK, p.info)
}

func encode(v any) string {
	text, _ := json.Marshal(v)
	return base64.RawURLEncoding.EncodeToString(text)
}

// twoKeys returns RSA keys that all tests share, because generating them is slow.
var twoKeys = sync.OnceValue(func() (all [2]*rsa.PrivateKey) {
	for i := range all {
		var err error
		if all[i], err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
			panic(err)
		}
	}
	return all
})

// Start runs a provider on this machine until the test ends.
func Start(t testing.TB) *Provider {
	t.Helper()
	p := &Provider{codes: map[string]url.Values{}, key: twoKeys()[0], Other: twoKeys()[1], info: map[string]any{"sub": "17"}}
	mux := http.NewServeMux()
	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	mux.HandleFunc("/.well-known/openid-configuration", p.describe)
	mux.HandleFunc("/keys", p.keys)
	mux.HandleFunc("/authorize", p.authorize)
	mux.HandleFunc("/token", p.token)
	mux.HandleFunc("/userinfo", p.userInfo)
	return p
}

func answer(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v)
}

// describe serves the discovery document.
func (p *Provider) describe(w http.ResponseWriter, _ *http.Request) {
	methods := []string{"client_secret_basic", "client_secret_post"}
	p.mu.Lock()
	if p.postOnly {
		methods = methods[1:]
	}
	scopes := p.scopes
	p.mu.Unlock()
	answer(w, http.StatusOK, map[string]any{"token_endpoint_auth_methods_supported": methods, "issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token", "jwks_uri": p.URL + "/keys",
		"userinfo_endpoint": p.URL + "/userinfo", "scopes_supported": scopes, "id_token_signing_alg_values_supported": []string{"RS256"}})
}

// keys serves the public signing key as a JWKS.
func (p *Provider) keys(w http.ResponseWriter, _ *http.Request) {
	answer(w, http.StatusOK, map[string]any{"keys": []any{map[string]string{"kty": "RSA", "kid": "1", "alg": "RS256", "use": "sig",
		"n": base64.RawURLEncoding.EncodeToString(p.key.N.Bytes()), "e": base64.RawURLEncoding.EncodeToString(big.NewInt(int64(p.key.E)).Bytes())}}})
}

// authorize issues an authorization code and redirects back to the client.
func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	if q.Get("client_id") != ClientID || q.Get("response_type") != "code" || q.Get("code_challenge_method") != "S256" || q.Get("nonce") == "" || !strings.Contains(q.Get("scope"), "openid") {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}
	code := rand.Text()
	p.mu.Lock()
	p.codes[code] = q
	p.mu.Unlock()
	http.Redirect(w, r, q.Get("redirect_uri")+"?"+url.Values{"code": {code}, "state": {q.Get("state")}}.Encode(), http.StatusFound)
}

// token exchanges an authorization code for an ID token.
func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	asked := p.codes[r.FormValue("code")]
	delete(p.codes, r.FormValue("code"))
	challenge := sha256.Sum256([]byte(r.FormValue("code_verifier")))
	name, secret, _ := r.BasicAuth()
	if p.postOnly {
		name, secret = r.PostFormValue("client_id"), url.QueryEscape(r.PostFormValue("client_secret"))
	}
	if name != ClientID || secret != url.QueryEscape(Secret) {
		answer(w, http.StatusUnauthorized, map[string]string{"error": "invalid_client"})
		return
	}
	if asked == nil || asked.Get("code_challenge") != base64.RawURLEncoding.EncodeToString(challenge[:]) {
		answer(w, http.StatusBadRequest, map[string]string{"error": "invalid_grant", "error_description": "<b>no\nsuch code</b>"})
		return
	}
	claims := map[string]any{"iss": p.URL, "aud": ClientID, "sub": "17", "exp": time.Now().Add(time.Minute).Unix(), "iat": time.Now().Unix(), "nonce": asked.Get("nonce"),
		"email": "alice@example.com", "email_verified": true, "groups": []string{"admins", "Team <A>"}}
	h := &Header{Alg: "RS256", Kid: "1", Key: p.key}
	if p.change != nil {
		p.change(claims, h)
	}
	text := encode(h) + "." + encode(claims)
	sum := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, h.Key, crypto.SHA256, sum[:])
	if err != nil {
		panic(err)
	}
	answer(w, http.StatusOK, map[string]any{"access_token": "a", "token_type": "Bearer", "id_token": text + "." + base64.RawURLEncoding.EncodeToString(signature)})
}
