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

// How the fields of a request are read. One that is null is one that is missing: scripts send it for a variable that isn't set, and as the value
// that its type begins with it would open a database, or delete its copies. Errors say what belongs there in JSON's words, not in Go's.

// field reads one field of a request into what is wanted.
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

// unmarshal reads a value, or says what belongs in its place.
func unmarshal(text json.RawMessage, v any) error {
	var form string
	switch v.(type) {
	case *int, *int64:
		text, form = whole(text), "an integer"
	case *bool:
		form = "true or false"
	case *string:
		if json.Unmarshal(text, v) != nil { // it may be a password: it isn't shown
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

// whole writes a number as an integer if it is one: Python and JavaScript have 5.0 and 1e8.
func whole(text json.RawMessage) json.RawMessage {
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil || f != math.Trunc(f) || math.Abs(f) > 1<<53 || !bytes.ContainsAny(text, ".eE") {
		return text
	}
	return strconv.AppendInt(nil, int64(f), 10)
}

// compact returns a value without the spaces between its parts.
func compact(text json.RawMessage) string {
	var b bytes.Buffer
	if json.Compact(&b, text) != nil {
		return "" // never: it was read as JSON
	}
	return b.String()
}

// readID returns the number of a database that a request has, 0 if it has none.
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

// servesVersion takes the versions of Redis whose commands a database has: its own and earlier ones, as 7.0 or 5.0-big. The answer says which it is.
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

// laterThan compares as many numbers of two versions as both have.
func laterThan(a, b string) (bool, error) {
	of := strings.Split(b, ".")
	for i, part := range strings.Split(a, ".") {
		n, err := strconv.Atoi(part)
		if err != nil || i >= len(of) {
			return false, errors.New("invalid version")
		}
		if m, _ := strconv.Atoi(of[i]); n != m { // it is ours, of numbers
			return n > m, nil
		}
	}
	return false, nil
}

// follows are fields of answers that follow from others. Requests may bring them back as they were, or as they become: any other value is a wish that
// nobody would fulfil.
var follows = map[string]struct {
	from string
	is   func(*state.Wanted) any
}{
	"open_to_all":          {"authentication_redis_pass and default_user", func(w *state.Wanted) any { return open(w) }},
	"memory_size_per_copy": {"memory_size and replication", func(w *state.Wanted) any { return float64(w.Memory()) }},
}

// checkFollowing looks at those fields of a request that turns was into is.
func checkFollowing(all map[string]json.RawMessage, was, is *state.Wanted) error {
	for name, f := range follows {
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
