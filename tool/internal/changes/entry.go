package changes

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/respclient"
)

// This file converts the entries of a capture, a stream in which the server records changes to
// keys, into the JSON that "quorate changes" prints. Left counts the remaining entries of the same
// operation, and Form is the encoding of the value. docs/changes.md describes all fields.

// An entry is one line of output. JSON strings cannot hold arbitrary bytes, so a binary key or
// value gets a field of its own, which a consumer cannot mistake for the text.
type entry struct {
	ID          string `json:"id"`
	Op          string `json:"op"`
	Key         any    `json:"key,omitempty"`
	KeyBase64   []byte `json:"key_base64,omitempty"`
	Event       string `json:"event"`
	Type        string `json:"type"`
	Expires     int64  `json:"expires"`
	Left        int64  `json:"left"`
	Form        string `json:"form"`
	Value       any    `json:"value,omitempty"`
	ValueBase64 []byte `json:"value_base64,omitempty"`
}

// parseEntry converts an entry in a reply of XREAD.
func parseEntry(reply respclient.Reply) (entry, error) {
	if len(reply.Elems) != 2 {
		return entry{}, fmt.Errorf("XREAD returned an entry with %d elements instead of 2", len(reply.Elems))
	}
	fields := reply.Elems[1]
	text := func(name string) string { return string(fields.Field(name).Text) }
	e := entry{ID: string(reply.Elems[0].Text), Op: text("op"), Event: text("event"), Type: text("type"), Form: text("form")}
	var expiresErr, leftErr error
	e.Expires, expiresErr = strconv.ParseInt(text("expires"), 10, 64)
	e.Left, leftErr = strconv.ParseInt(text("left"), 10, 64)
	if expiresErr != nil || leftErr != nil {
		return entry{}, fmt.Errorf("entry %s is not a captured change: an ordinary stream has the capture's name", e.ID)
	}
	e.Key, e.KeyBase64 = textOrBinary(fields.Field("key").Text)
	if value := fields.Field("value").Text; e.Form == "json" {
		e.Value = json.RawMessage(value)
	} else {
		e.Value, e.ValueBase64 = textOrBinary(value)
	}
	return e, nil
}

func textOrBinary(b []byte) (text any, binary []byte) {
	if utf8.Valid(b) {
		return string(b), nil
	}
	return nil, b
}

// parseID returns the time and the sequence number of a stream ID. The latter is optional.
func parseID(text string) (id [2]uint64, ok bool) {
	for i, part := range strings.SplitN(text, "-", len(id)) {
		n, err := strconv.ParseUint(part, 10, 64)
		if err != nil {
			return id, false
		}
		id[i] = n
	}
	return id, true
}

// compareIDs orders two valid stream IDs.
func compareIDs(a, b string) int {
	x, _ := parseID(a)
	y, _ := parseID(b)
	return slices.Compare(x[:], y[:])
}
