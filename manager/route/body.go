package route

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxBody is the largest request. A state of thousands of databases fits into the answers, which aren't limited.
const maxBody = 1 << 20

// maxDiscard is how much of a larger one is read and forgotten.
const maxDiscard = 64 << 20

// ErrTooLarge is returned for a body that nobody reads.
var ErrTooLarge = fmt.Errorf("the request body exceeds %d bytes", maxBody)

// Read returns a request's body.
func Read(r *http.Request) ([]byte, error) {
	if r.ContentLength > maxBody && strings.EqualFold(r.Header.Get("Expect"), "100-continue") { // the client sends nothing before it hears that it may
		return nil, ErrTooLarge
	}
	b, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if len(b) > maxBody {
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscard) // clients only read the answer when they have sent all
		return nil, ErrTooLarge
	}
	if err != nil {
		return nil, Bad(fmt.Errorf("cannot read the request: %w", err))
	}
	return b, nil
}

// Malformed is a request that isn't what it has to be, whatever the state is.
type Malformed struct{ error }

// Bad returns the error of a request that isn't what it has to be.
func Bad(why error) error { return &Malformed{why} }

// Decode reads a request's JSON object.
func Decode(body []byte, v any) error {
	return understood(body, json.Unmarshal(body, v))
}

// DecodeAll is Decode for objects whose other fields can't be changed.
func DecodeAll(body []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err == nil && d.More() {
		err = errors.New("unexpected data after the JSON value")
	}
	return understood(body, err)
}

// understood returns what is wrong with a request that was read with err. Bytes that aren't UTF-8 would be replaced without an error: a password
// would be another one than the client believes.
func understood(body []byte, err error) error {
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
		return Bad(fmt.Errorf("%s: %s must not be a JSON %s", text, written(body, kind.Field), kind.Value))
	case errors.As(err, &kind):
		return Bad(fmt.Errorf("%s: expected an object, got a JSON %s", text, kind.Value))
	}
	return Bad(fmt.Errorf("%s: %s", text, strings.TrimPrefix(err.Error(), "json: ")))
}

// written returns the path of a field as the request has it: package json names embedded structs, too.
func written(body []byte, path string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(path, "."), func(part string) bool {
		return !bytes.Contains(body, []byte(`"`+part+`"`))
	}), ".")
}
