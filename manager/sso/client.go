package sso

import (
	"errors"
	"io"
	"net/http"
	"strings"
)

// bounded returns a client for a provider: it waits and reads only so much, and follows no redirection, by which a secret could go elsewhere.
func bounded(c *http.Client) *http.Client {
	next := http.Client{Timeout: answersIn}
	if c != nil {
		next.Transport = c.Transport
	}
	if next.Transport == nil {
		next.Transport = http.DefaultTransport
	}
	next.Transport = brief{next.Transport}
	next.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		return errors.New("the provider redirects to " + r.URL.Redacted() + ": configure its final URL")
	}
	return &next
}

// brief ends answers that are too long.
type brief struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (b brief) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := b.RoundTripper.RoundTrip(r)
	if err == nil {
		answer.Body = body{io.LimitReader(answer.Body, maxAnswer), answer.Body}
	}
	return answer, err
}

type body struct {
	io.Reader
	io.Closer
}

// maxShown is how much of a stranger's text is passed on.
const maxShown = 300

func cut(text string) string {
	if len(text) > maxShown {
		return strings.ToValidUTF8(text[:maxShown], "") + "..."
	}
	return text
}

// shortened returns an error with a text that fits into a line: libraries put whole answers into theirs.
func shortened(err error) error {
	text := strings.Join(strings.Fields(err.Error()), " ")
	if text == err.Error() && len(text) <= maxShown {
		return err
	}
	return errors.New(cut(text))
}
