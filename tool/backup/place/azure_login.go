package place

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// azureLogin signs requests with an account key, or adds a SAS token to their URLs. See
// learn.microsoft.com/rest/api/storageservices/authorize-with-shared-key.
type azureLogin struct {
	account string
	key     []byte
	token   url.Values // The SAS token, used if there is no key.
	base    *http.Transport
}

// newAzureLogin reads ACCOUNT:KEY or ACCOUNT:TOKEN from the URL's user information, and takes
// missing values from the environment.
func newAzureLogin(given *url.Userinfo, account string) (*azureLogin, error) {
	l := &azureLogin{account: cmp.Or(given.Username(), account, os.Getenv("AZURE_STORAGE_ACCOUNT"))}
	key, token := os.Getenv("AZURE_STORAGE_KEY"), os.Getenv("AZURE_STORAGE_SAS_TOKEN")
	if secret, found := given.Password(); found {
		if key, token = secret, ""; strings.Contains(secret, "sig=") {
			key, token = "", secret
		}
	}
	switch {
	case l.account == "":
		return nil, errors.New("no Azure storage account: set AZURE_STORAGE_ACCOUNT, or use az://ACCOUNT@CONTAINER")
	case key == "" && token == "":
		return nil, errors.New("no Azure credentials: set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or put ACCOUNT:KEY@ into the URL")
	}
	var err error
	if l.key, err = base64.StdEncoding.DecodeString(key); err != nil {
		return nil, errors.New("invalid Azure storage key (in AZURE_STORAGE_KEY or the URL): expected base64")
	}
	if key == "" {
		// A token from a URL may already be decoded. Tokens contain no spaces, so a + is literal.
		if l.token, err = url.ParseQuery(strings.ReplaceAll(strings.TrimPrefix(token, "?"), "+", "%2B")); err != nil {
			return nil, errors.New("invalid SAS token (in AZURE_STORAGE_SAS_TOKEN or the URL): expected the query string of a URL")
		}
	}
	return l, nil
}

// RoundTrip implements http.RoundTripper.
func (l *azureLogin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Ms-Version", "2021-12-02")
	r.Header.Set("X-Ms-Date", time.Now().UTC().Format(http.TimeFormat))
	if len(l.key) > 0 {
		r.Header.Set("Authorization", "SharedKey "+l.account+":"+l.sign(r))
		return l.base.RoundTrip(r)
	}
	query := r.URL.Query()
	maps.Copy(query, l.token)
	r.URL.RawQuery = query.Encode()
	return l.base.RoundTrip(r)
}

// CloseIdleConnections is called by the http.Client method of the same name.
func (l *azureLogin) CloseIdleConnections() { l.base.CloseIdleConnections() }

func (l *azureLogin) sign(r *http.Request) string {
	length := ""
	if r.ContentLength > 0 {
		length = strconv.FormatInt(r.ContentLength, 10)
	}
	lines := []string{r.Method, "", "", length, "", r.Header.Get("Content-Type"), "", "", "", "", "", r.Header.Get("Range")}
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if low := strings.ToLower(name); strings.HasPrefix(low, "x-ms-") {
			lines = append(lines, low+":"+r.Header.Get(name))
		}
	}
	lines = append(lines, "/"+l.account+r.URL.EscapedPath())
	query := r.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		lines = append(lines, name+":"+query.Get(name))
	}
	h := hmac.New(sha256.New, l.key)
	_, _ = h.Write([]byte(strings.Join(lines, "\n"))) // Writing to a hash cannot fail.
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}
