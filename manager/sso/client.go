package sso

import (
	"errors"
	"io"
	"net/http"
	"strings"
)

// restrictedClient returns an HTTP client for requests to the provider. It limits the duration and
// the response size, and refuses redirects, which could send a secret to another host.
func restrictedClient(c *http.Client) *http.Client {
	next := http.Client{Timeout: requestTimeout}
	if c != nil {
		next.Transport = c.Transport
	}
	if next.Transport == nil {
		next.Transport = http.DefaultTransport
	}
	next.Transport = limitedTransport{next.Transport}
	next.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		return errors.New("the provider redirects to " + r.URL.Redacted() + ": configure its final URL")
	}
	return &next
}

// limitedTransport truncates response bodies to maxResponse bytes. It also applies checkURL to
// every request, because discovery can name any endpoint.
type limitedTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (b limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkURL(r.URL.Scheme + "://" + r.URL.Host); err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // required of a RoundTripper
		}
		return nil, err
	}
	answer, err := b.RoundTripper.RoundTrip(r)
	if err == nil {
		answer.Body = body{io.LimitReader(answer.Body, maxResponse), answer.Body}
	}
	return answer, err
}

type body struct {
	io.Reader
	io.Closer
}

// maxShown is the number of bytes of untrusted text that a message may quote.
const maxShown = 300

func truncate(text string) string {
	if len(text) > maxShown {
		return strings.ToValidUTF8(text[:maxShown], "") + "..."
	}
	return text
}

// shortenError reduces an error message to one short line. The OIDC and OAuth libraries include
// entire HTTP responses in their errors.
func shortenError(err error) error {
	text := strings.Join(strings.Fields(err.Error()), " ")
	if text == err.Error() && len(text) <= maxShown {
		return err
	}
	return errors.New(truncate(text))
}
