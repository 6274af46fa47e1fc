package place

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"
)

// TestGoogleTokenRenewal fails the renewal of a service account's token in several ways.
func TestGoogleTokenRenewal(t *testing.T) {
	text, _ := startGCS(t)
	failures := make(chan int, 1) // the status of the next reply; 0: close the connection
	var requests atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		select {
		case status := <-failures:
			if status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
		default:
			// The library renews a token that expires within ten seconds, so each request needs one.
			fmt.Fprint(w, `{"access_token":"pass","token_type":"Bearer","expires_in":1}`)
		}
	}))
	defer s.Close()
	file := os.Getenv("GOOGLE_APPLICATION_CREDENTIALS")
	account, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, regexp.MustCompile(`http://[0-9.:]+`).ReplaceAll(account, []byte(s.URL)), 0o600); err != nil {
		t.Fatal(err)
	}
	p := open(t, text)
	write(t, p, "file", []byte("x"))
	for status, retried := range map[int]bool{0: true, 503: true, 429: true, 400: false, 401: false} {
		requests.Store(0)
		failures <- status
		_, err := p.List(t.Context())
		if (err == nil) != retried || (requests.Load() == 2) != retried || errors.Is(err, fs.ErrPermission) != (status == 401) {
			t.Errorf("status %d: %v after %d token requests", status, err, requests.Load())
		}
	}
}

// TestGcloudCredentials checks where the default credentials are found. The files are
// empty, so the error names the one that was read.
func TestGcloudCredentials(t *testing.T) {
	home, custom := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("CLOUDSDK_CONFIG", "")
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "")
	platform, err := os.UserConfigDir()
	if err != nil {
		t.Fatal(err)
	}
	expect := func(dir string) {
		t.Helper()
		file := filepath.Join(dir, "application_default_credentials.json")
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := googleTokens(t.Context(), ""); err == nil || err.Error() != file+" is not valid JSON" {
			t.Errorf("%s was not read: %v", file, err)
		}
	}
	expect(filepath.Join(home, ".config", "gcloud"))
	t.Setenv("CLOUDSDK_CONFIG", custom)
	expect(custom)
	expect(filepath.Join(platform, "gcloud"))
}
