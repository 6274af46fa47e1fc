package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/manager/state"
)

// This file parses the individual fields of a database request. A null field counts as absent:
// scripts send null for unset variables, and the zero value could remove a password or replicas.
// Errors name the expected type in JSON's terms, not Go's.

// field parses one request field into a draft.
type field func(w *draft, text json.RawMessage) error

func into[T any](set func(*draft, T)) field {
	return func(w *draft, text json.RawMessage) error {
		var v T
		if err := unmarshal(text, &v); err != nil {
			return err
		}
		set(w, v)
		return nil
	}
}

// unmarshal decodes a JSON value. Its error describes the expected form.
func unmarshal(text json.RawMessage, v any) error {
	var form string
	switch v.(type) {
	case *int, *int64:
		text, form = normalizeInteger(text), "an integer"
	case *bool:
		form = "true or false"
	case *string:
		if json.Unmarshal(text, v) != nil { // do not echo the value, which may be a password
			return errors.New("expected a JSON string")
		}
		return nil
	case *[]state.Tag:
		form = `a list such as [{"key":"team","value":"shop"}]`
	case *[]state.Save:
		form = `a list such as [{"secs":3600,"writes":1}]`
	default:
		form = "a list of objects as returned by GET /v1/bdbs"
	}
	if json.Unmarshal(text, v) != nil {
		return fmt.Errorf("%.80s is not %s", text, form)
	}
	return nil
}

// normalizeInteger rewrites integral numbers such as 5.0 and 1e8, which Python and JavaScript
// clients send, as plain integers.
func normalizeInteger(text json.RawMessage) json.RawMessage {
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil || f != math.Trunc(f) || math.Abs(f) > 1<<53 || !bytes.ContainsAny(text, ".eE") {
		return text
	}
	return strconv.AppendInt(nil, int64(f), 10)
}

// compact returns a JSON value without insignificant whitespace.
func compact(text json.RawMessage) string {
	var b bytes.Buffer
	if json.Compact(&b, text) != nil {
		return "" // unreachable: the text was already parsed as JSON
	}
	return b.String()
}

// readID returns the uid field of a request body, or 0 if it is absent.
func readID(body []byte) (id int, err error) {
	var in struct {
		ID json.RawMessage `json:"uid"`
	}
	if err := decode(body, &in); err != nil || in.ID == nil || string(in.ID) == "null" {
		return 0, err
	}
	if err := unmarshal(in.ID, &id); err != nil || id < 1 {
		return 0, state.Invalid("invalid_param", "uid: %.80s must be a positive integer", in.ID)
	}
	return id, nil
}

func oneOf(text json.RawMessage, set func(string), allowed ...string) error {
	var v string
	if err := unmarshal(text, &v); err != nil {
		return err
	}
	if !slices.Contains(allowed, v) {
		return fmt.Errorf("%.40q must be one of %v", v, allowed)
	}
	set(v)
	return nil
}

// servesVersion accepts a requested Redis version, such as 7.0 or 5.0-big, unless it is later than
// the implemented one. The value is not stored; responses show the implemented version.
func servesVersion(_ *draft, text json.RawMessage) error {
	var asked string
	if err := unmarshal(text, &asked); err != nil {
		return err
	}
	number, _, _ := strings.Cut(asked, "-")
	later, err := laterThan(number, version.Redis)
	if err != nil || later {
		return state.Invalid("invalid_version", "databases implement the commands of Redis %s; version %.40q is not supported", version.Redis, asked)
	}
	return nil
}

// laterThan reports whether version a is later than b, comparing only the components that a has.
func laterThan(a, b string) (bool, error) {
	of := strings.Split(b, ".")
	for i, part := range strings.Split(a, ".") {
		n, err := strconv.Atoi(part)
		if err != nil || i >= len(of) {
			return false, errors.New("invalid version")
		}
		if m, _ := strconv.Atoi(of[i]); n != m { // b is version.Redis, which is numeric
			return n > m, nil
		}
	}
	return false, nil
}

// derivedFields are response fields that are computed from other fields. A request may include the
// old or the new value. Any other value is rejected, because it would silently have no effect.
var derivedFields = map[string]struct {
	from string
	is   func(*state.Wanted) any
}{
	"open_to_all":          {"authentication_redis_pass and default_user", func(w *state.Wanted) any { return open(w) }},
	"memory_size_per_copy": {"memory_size and replication", func(w *state.Wanted) any { return float64(w.Memory()) }},
}

// checkDerived validates the derived fields of a request. was and is are the configurations before
// and after the request.
func checkDerived(all map[string]json.RawMessage, was, is *state.Wanted) error {
	for name, f := range derivedFields {
		var v any
		if text := all[name]; text == nil || json.Unmarshal(text, &v) == nil && (v == f.is(was) || v == f.is(is)) {
			continue
		}
		b, err := json.Marshal(f.is(is))
		if err != nil {
			return err
		}
		return state.Invalid("invalid_param", "%s is derived from %s and would be %s: omit this field", name, f.from, b)
	}
	return nil
}
