package route

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"unicode/utf8"
)

// maxBody limits the size of a request body. Responses are not limited.
const maxBody = 1 << 20

// maxDiscard limits how much of an oversized body is drained.
const maxDiscard = 64 << 20

// ErrTooLarge is returned for a body that exceeds the size limit.
var ErrTooLarge = fmt.Errorf("the request body exceeds %d bytes", maxBody)

// Read returns a request's body.
func Read(r *http.Request) ([]byte, error) {
	// A client that waits for 100 Continue has sent no body to drain.
	if r.ContentLength > maxBody && strings.EqualFold(r.Header.Get("Expect"), "100-continue") {
		return nil, ErrTooLarge
	}
	b, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if len(b) > maxBody {
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscard) // clients send the whole body before they read
		return nil, ErrTooLarge
	}
	if err != nil {
		return nil, Bad(fmt.Errorf("cannot read the request: %w", err))
	}
	return b, nil
}

// Malformed is the error for a request that is invalid regardless of the state (HTTP 400).
type Malformed struct{ error }

// Bad wraps an error as a *Malformed.
func Bad(why error) error { return &Malformed{why} }

// Decode parses a JSON request body, ignoring unknown fields.
func Decode(body []byte, v any) error {
	return decodeError(body, json.Unmarshal(body, v))
}

// DecodeAll is like Decode, but rejects unknown fields.
func DecodeAll(body []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err == nil && d.More() {
		err = errors.New("unexpected data after the JSON value")
	}
	return decodeError(body, err)
}

// decodeError converts the result of JSON decoding to an error for the client. It also rejects
// invalid UTF-8, which package json would silently replace, so altering a password.
func decodeError(body []byte, err error) error {
	const text = "invalid JSON in the request"
	var kind *json.UnmarshalTypeError
	switch {
	case !utf8.Valid(body):
		return Bad(errors.New("the request body is not valid UTF-8"))
	case err == nil:
		return nil
	case len(bytes.TrimSpace(body)) == 0:
		return Bad(errors.New(text + ": the body is empty"))
	case errors.As(err, &kind) && kind.Field != "":
		return Bad(fmt.Errorf("%s: %s must not be a JSON %s", text, kind.Field, kind.Value))
	case errors.As(err, &kind):
		return Bad(fmt.Errorf("%s: expected an object, got a JSON %s", text, kind.Value))
	}
	return Bad(fmt.Errorf("%s: %s", text, strings.TrimPrefix(err.Error(), "json: ")))
}
