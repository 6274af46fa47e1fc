package place

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRedirectGetsNoCredentials(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("another server got a request with the credentials %q", r.Header.Get("Authorization"))
	}))
	defer other.Close()
	endpoint := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer endpoint.Close()
	for _, start := range []func(*testing.T) (string, *breaking){startAzure, startGCS} {
		text, _ := start(t)
		text, _, _ = strings.Cut(text, "?")
		if _, err := open(t, text+"?endpoint="+endpoint.URL).List(t.Context()); err == nil || !strings.Contains(err.Error(), "redirects to") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
