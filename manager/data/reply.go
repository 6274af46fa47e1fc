package data

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/respclient"
)

// This file converts a database's replies to JSON for the web console. Keys and values may be any
// bytes, which JSON strings cannot hold, so they are escaped. Replies may have been truncated while
// they were read, to bound the manager's memory.

// The types of a reply, as the API names them.
const (
	typeString  = "string"
	typeStatus  = "status"
	typeError   = "error"
	typeInteger = "integer"
	typeArray   = "array"
	typeNil     = "nil"
)

// reply is a RESP2 reply, or the beginning of one.
type reply struct {
	kind  string
	text  string // raw bytes
	items []reply
	// omitted is the number of bytes or items that are missing at the end.
	omitted int64
}

var typeNames = map[respclient.Kind]string{
	respclient.Bulk:    typeString,
	respclient.Status:  typeStatus,
	respclient.Error:   typeError,
	respclient.Integer: typeInteger,
	respclient.Array:   typeArray,
	respclient.Null:    typeNil,
}

// newReply converts a parsed reply. It clears the elements of r as it goes, so that a large reply
// is not held in memory twice.
func newReply(r respclient.Reply) reply {
	items := slices.Grow([]reply(nil), len(r.Elems))
	for i, elem := range r.Elems {
		items, r.Elems[i] = append(items, newReply(elem)), respclient.Reply{}
	}
	return reply{kind: typeNames[r.Kind], text: string(r.Text), items: items, omitted: r.Omitted}
}

// item returns an element of an array, or the zero reply if there is none.
func (r reply) item(i int) reply {
	if i >= len(r.items) {
		return reply{}
	}
	return r.items[i]
}

// field returns the value of a name in an array of names and values, or the zero reply.
func (r reply) field(name string) reply {
	for i := 0; i < len(r.items); i += 2 {
		if r.items[i].text == name {
			return r.item(i + 1)
		}
	}
	return reply{}
}

// has reports whether an array contains a string.
func (r reply) has(text string) bool {
	return slices.ContainsFunc(r.items, func(item reply) bool { return item.text == text })
}

// fails reports whether the reply is an error that begins with a prefix.
func (r reply) fails(prefix string) bool {
	return r.kind == typeError && strings.HasPrefix(r.text, prefix)
}

// integer returns the value of an integer reply, and nil for any other reply.
func (r reply) integer() *int64 {
	n, err := strconv.ParseInt(r.text, 10, 64)
	if r.kind != typeInteger || err != nil {
		return nil
	}
	return &n
}

// MarshalJSON writes integers as strings too, because JavaScript's numbers have only 53 bits.
func (r reply) MarshalJSON() ([]byte, error) {
	out := struct {
		Type    string `json:"type"`
		Value   any    `json:"value"`
		Omitted int64  `json:"omitted,omitempty"`
	}{r.kind, escape(r.text), r.omitted}
	switch r.kind {
	case typeNil:
		out.Value = nil
	case typeArray:
		out.Value = append([]reply{}, r.items...)
	}
	return json.Marshal(out)
}

var escapes = map[rune]string{'\\': `\\`, '\n': `\n`, '\r': `\r`, '\t': `\t`}

// escape turns any bytes into printable text, with the escapes that redis-cli reads between double
// quotes. Printable UTF-8 stays as it is. Control and formatting characters, such as those that
// reverse the direction of text, do not.
func escape(raw string) string {
	var out strings.Builder
	for len(raw) > 0 {
		r, size := utf8.DecodeRuneInString(raw)
		switch {
		case r != '\\' && r != utf8.RuneError && unicode.IsPrint(r):
			out.WriteString(raw[:size])
		case escapes[r] != "":
			out.WriteString(escapes[r])
		default:
			for _, b := range []byte(raw[:size]) {
				const digits = "0123456789abcdef"
				out.Write([]byte{'\\', 'x', digits[b>>4], digits[b&15]})
			}
		}
		raw = raw[size:]
	}
	return out.String()
}
