package capture

import (
	"unicode/utf8"

	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
)

// This file builds what a change capture (CHANGES CREATE) reports about a changed key in its
// stream: the type, the expiry and, up to the size that the option VALUES allows, the value.
// Strings are included as they are, and collections as JSON.

// Form is the encoding of a captured value. The values are stored.
type Form uint8

// These are the values of an entry's form field.
const (
	None Form = iota
	Raw
	JSON
)

// State describes a key.
type State struct {
	Type    string
	Expires int64
	Form    Form
	Value   []byte
}

// Missing is the state of a key that does not exist.
var Missing = State{Type: "none"}

// Describe returns the state of a key, with its value if that fits into limit bytes. The value may
// refer to the keyspace. The time that it takes depends on limit, not on the size of the key.
func Describe(e *keyspace.Entry, limit int) State {
	s := State{Type: e.TypeName(), Expires: e.ExpireAt()}
	switch {
	case limit == 0:
	case e.Kind() == keyspace.KindObject:
		if d, ok := e.Object().(jsondoc.Holder); ok && d.Root().Size() <= limit {
			s.Form, s.Value = JSON, d.Root().AppendText(nil)
		}
	case e.Kind() != keyspace.KindString:
		if w := (jsonWriter{limit: limit}); w.collection(&e.Value) {
			s.Form, s.Value = JSON, w.buf
		}
	case e.StrLen() <= limit:
		s.Form, s.Value = Raw, e.Str(nil)
	}
	return s
}

// Within returns the state as Describe would with a lower limit.
func (s State) Within(limit int) State {
	if limit == 0 || len(s.Value) > limit {
		s.Form, s.Value = None, nil
	}
	return s
}

// Append encodes the state.
func (s *State) Append(dst []byte) []byte {
	dst = wire.AppendNumbers(wire.AppendBytes(dst, s.Type), uint64(s.Expires))
	return wire.AppendBytes(append(dst, byte(s.Form)), s.Value)
}

// ReadState decodes the result of Append. The value refers to the bytes of r.
func ReadState(r *wire.Reader) State {
	return State{string(r.Bytes()), int64(r.Number()), Form(r.Byte()), r.Bytes()}
}

// jsonWriter encodes a collection. It does not use encoding/json, whose escaping has changed between
// Go releases: the result is replicated state.
type jsonWriter struct {
	buf    []byte
	limit  int
	failed bool
}

// collection encodes v, and reports whether that was possible.
func (w *jsonWriter) collection(v *keyspace.Value) bool {
	end := byte(']')
	switch kind := v.Kind(); {
	case kind == keyspace.KindList && w.begin('[', v.List().Len()):
		v.List().Each(func(_ int, element []byte) bool { return w.text(element, ',') })
	case kind == keyspace.KindSet && w.begin('[', v.Set().Len()):
		v.Set().Each(func(member []byte) bool { return w.text(member, ',') })
	case kind == keyspace.KindHash && w.begin('{', 2*v.Hash().Len()):
		end = '}'
		v.Hash().Each(func(field, value []byte) bool { return w.text(field, ':') && w.text(value, ',') })
	case kind == keyspace.KindZSet && w.begin('{', 2*v.ZSet().Len()):
		end = '}'
		var buf [32]byte
		v.ZSet().Range(0, v.ZSet().Len(), false, func(member []byte, score float64) bool {
			return w.text(member, ':') && w.text(resp.AppendDouble(buf[:0], score), ',')
		})
	default:
		return false
	}
	w.buf[len(w.buf)-1] = end // Replace the last comma.
	return !w.failed
}

// begin starts a collection, and reports whether that many strings can fit.
func (w *jsonWriter) begin(bracket byte, count int) bool {
	w.buf = append(make([]byte, 0, min(w.limit, 256)), bracket)
	return count > 0 && count*len(`"",`) < w.limit
}

// text appends a string and a separator, and reports whether to continue.
func (w *jsonWriter) text(s []byte, separator byte) bool {
	if w.failed = len(w.buf)+len(s) > w.limit || !utf8.Valid(s); w.failed {
		return false
	}
	const hex = "0123456789abcdef"
	w.buf = append(w.buf, '"')
	for _, c := range s {
		switch {
		case c == '"' || c == '\\':
			w.buf = append(w.buf, '\\', c)
		case c < ' ':
			w.buf = append(w.buf, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		default:
			w.buf = append(w.buf, c)
		}
	}
	w.buf = append(w.buf, '"', separator)
	w.failed = len(w.buf) > w.limit
	return !w.failed
}
