package place

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"
)

const googleTokenURL = "https://oauth2.googleapis.com/token"

// googleTokens returns an OAuth token source for the credentials file at path, or for the
// application default credentials if path is "". It accepts service account keys and gcloud user
// credentials. Other types are rejected, because they name addresses from which to fetch secrets.
func googleTokens(ctx context.Context, path string) (oauth2.TokenSource, error) {
	path = cmp.Or(path, os.Getenv("GOOGLE_APPLICATION_CREDENTIALS"))
	if path == "" {
		path = gcloudCredentials()
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("no Google credentials: specify a service account's key file with "+
			"GOOGLE_APPLICATION_CREDENTIALS or ?credentials=FILE: %w", err)
	}
	var key struct {
		Type         string `json:"type"`
		Email        string `json:"client_email"`
		PrivateKey   string `json:"private_key"`
		PrivateKeyID string `json:"private_key_id"`
		TokenURL     string `json:"token_uri"`
		ClientID     string `json:"client_id"`
		ClientSecret string `json:"client_secret"`
		RefreshToken string `json:"refresh_token"`
	}
	if json.Unmarshal(text, &key) != nil { // The parser's error could quote a secret.
		return nil, fmt.Errorf("%s is not valid JSON", path)
	}
	if key.TokenURL == "" {
		key.TokenURL = googleTokenURL
	}
	switch key.Type {
	case "service_account":
		c := &jwt.Config{Email: key.Email, PrivateKey: []byte(key.PrivateKey), PrivateKeyID: key.PrivateKeyID, TokenURL: key.TokenURL,
			Scopes: []string{"https://www.googleapis.com/auth/devstorage.read_write"}}
		return c.TokenSource(ctx), nil
	case "authorized_user":
		c := &oauth2.Config{ClientID: key.ClientID, ClientSecret: key.ClientSecret, Endpoint: oauth2.Endpoint{TokenURL: key.TokenURL}}
		return c.TokenSource(ctx, &oauth2.Token{RefreshToken: key.RefreshToken}), nil
	}
	return nil, errors.New(path + " is neither a service account key nor a file from gcloud auth application-default login")
}

// gcloudCredentials returns the path at which gcloud saves the application default credentials.
// A file in the platform's configuration directory takes precedence. Earlier releases looked only
// there, and an upgrade must not switch to another account.
func gcloudCredentials() string {
	const name = "application_default_credentials.json"
	// If these fail, the paths are relative.
	home, _ := os.UserHomeDir()
	platform, _ := os.UserConfigDir()
	dir := cmp.Or(os.Getenv("CLOUDSDK_CONFIG"), filepath.Join(home, ".config", "gcloud"))
	paths := []string{filepath.Join(platform, "gcloud", name), filepath.Join(dir, name)}
	for _, path := range paths {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return paths[1]
}

// retryableTokens is a token source whose errors tell whether a retry can help.
type retryableTokens struct{ oauth2.TokenSource }

// Token implements oauth2.TokenSource.
func (s retryableTokens) Token() (*oauth2.Token, error) {
	token, err := s.TokenSource.Token()
	var reply *oauth2.RetrieveError
	switch {
	case err == nil:
		return token, nil
	case errors.As(err, &reply):
		err = statusError(reply.Response, strings.Join(strings.Fields(string(reply.Body)), " "))
	case strings.HasPrefix(err.Error(), "oauth2: cannot fetch token"):
		err = temporaryError{err} // the library keeps only the text of a network error
	}
	return nil, fmt.Errorf("get an access token from Google: %w", withoutURL(err))
}
