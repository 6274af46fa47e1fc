package sso

import (
	"net/http"
	"testing"
)

// emptyResponses is a transport that answers every request without using the network.
type emptyResponses struct{}

func (emptyResponses) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

// TestPlaintextEndpoint checks that no request to a provider crosses the network without TLS.
func TestPlaintextEndpoint(t *testing.T) {
	c := restrictedClient(&http.Client{Transport: emptyResponses{}})
	for endpoint, want := range map[string]bool{"https://login.test/keys": true, "http://localhost/keys": true, "http://login.test/keys": false} {
		r, err := c.Get(endpoint)
		if err == nil {
			r.Body.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}
