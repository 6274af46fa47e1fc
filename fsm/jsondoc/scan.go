package jsondoc

import (
	"iter"
	"math/bits"
	"strings"
)

// This file finds members and values in stored JSON without decoding it. That text is canonical: it
// has no white space, and one spelling for each string and number. It needs no further validation.

// A run reads members that are separated by commas.
type run struct {
	text   string
	child  subtree // The value of the only member, whose text is then just its key.
	object bool
	single bool // There is one member, so its end is known without scanning.
}

func (r *run) more() bool { return r.text != "" || r.child != nil }

func (r *run) next() (m Member) {
	s, start := r.text, 0
	if r.object {
		start = skipString(s, 0) + 1
		m.Key = Key(s[:start-1])
	}
	end := len(s)
	if !r.single {
		end = skipValue(s, start)
	}
	m.Value, r.text = Value{text: s[start:end]}, s[min(end+1, len(s)):]
	if r.child != nil {
		m.Value, r.child = r.child.value(), nil
	}
	return m
}

// skip passes up to n members, and returns how many there were. It cannot pass a subtree.
func (r *run) skip(n int) (skipped int) {
	i := 0
	for ; skipped < n && i < len(r.text); skipped++ {
		i = skipValue(r.text, i) + 1
	}
	r.text = r.text[min(i, len(r.text)):]
	return skipped
}

func (r run) find(key Key) (Value, int) {
	for at := 0; r.more(); at++ {
		if strings.HasPrefix(r.text, string(key)) {
			return r.next().Value, at
		}
		if r.single {
			break
		}
		r.skip(1)
	}
	return Value{}, 0
}

// skipString returns the end of the string that starts at s[i].
func skipString(s string, i int) int {
	for i = skipPlain(s, i+1); i < len(s); i = skipPlain(s, i+1) {
		switch s[i] {
		case '"':
			return i + 1
		case '\\':
			i++
		}
	}
	return len(s)
}

// skipValue returns the end of the value or member that starts at s[i].
func skipValue(s string, i int) int {
	for depth := 0; i < len(s); i++ {
		if !structural[s[i]] {
			continue
		}
		switch s[i] {
		case '"':
			i = skipString(s, i) - 1
		case '[', '{':
			depth++
		case ',':
			if depth == 0 {
				return i
			}
		default:
			if depth--; depth < 0 {
				return i
			}
		}
	}
	return len(s)
}

var structural = [256]bool{'"': true, '[': true, ']': true, '{': true, '}': true, ',': true}

// skipPlain returns the first position from i of a quote, a backslash, a control character or a
// byte outside ASCII. It tests eight bytes at a time.
func skipPlain(s string, i int) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; i+8 <= len(s); i += 8 {
		b := s[i : i+8]
		w := uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 |
			uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
		if found := (w | (w - ' '*ones) | ((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones)) & highs; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for i < len(s) && s[i] >= ' ' && s[i] < 0x80 && s[i] != '"' && s[i] != '\\' {
		i++
	}
	return i
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// Tokens yields the scalars and punctuation characters of a piece of canonical text.
func Tokens(s string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for start, end := 0, 0; start < len(s); start = end {
			switch c := s[start]; {
			case c == '"':
				end = skipString(s, start)
			case c == ':' || structural[c]:
				end++
			default:
				end = skipValue(s, start)
			}
			if !yield(s[start:end]) {
				return
			}
		}
	}
}
