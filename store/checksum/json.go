package checksum

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"slices"
)

// form is how the checksum stands at the end of a JSON text: the last member of an object, or an
// object at the end of a list, whose members an earlier release doesn't know.
type form struct {
	closing, before, behind string
}

var forms = []form{
	{"}", ",\n  \"checksum\": \"", "\"\n}\n"},
	{"]", ",\n  {\"checksum\": \"", "\"}\n]\n"},
}

// digits is the length of a checksum in a text.
const digits = 16

// AddJSON returns the text of a JSON object or list, which must not be empty, with its checksum.
func AddJSON(text []byte) []byte {
	text = bytes.TrimSpace(text)
	for _, f := range forms {
		if content, ok := bytes.CutSuffix(text, []byte(f.closing)); ok {
			content = slices.Concat(bytes.TrimSpace(content), []byte(f.before))
			return append(content, hexadecimal(sum(content), f.behind)...)
		}
	}
	panic("checksum: neither an object nor a list: " + string(text))
}

// DecodeJSON decodes a text that AddJSON has returned, or one without a checksum: then it must have
// no member that v doesn't know. What was damaged is an error, or repaired.
func DecodeJSON(text []byte, v any) (State, error) {
	for _, f := range forms {
		at := len(text) - digits - len(f.behind)
		if at < 0 {
			continue
		}
		content, state := verify(text[:at], text[at:], func(n uint64) []byte { return hexadecimal(n, f.behind) },
			func(b []byte) (uint64, bool) {
				n, err := hex.DecodeString(string(b[:digits]))
				if err != nil || string(b[digits:]) != f.behind {
					return 0, false
				}
				return binary.BigEndian.Uint64(n), true
			})
		if content, ok := bytes.CutSuffix(content, []byte(f.before)); ok && state != Missing {
			return state, json.Unmarshal(slices.Concat(content, []byte(f.closing)), v)
		}
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return Missing, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if _, err := d.Token(); err != io.EOF {
		return Missing, fmt.Errorf("%w: there is trailing data", ErrDamaged)
	}
	return Missing, nil
}
