package jsondoc

import "strings"

// JSON is stored as canonical text: no white space, no duplicate names, and one spelling for each
// string and number. Input that already has this form needs no conversion.
//
// Most clients send canonical text. This file recognizes the usual forms of it in one loop, whose state
// stays in registers. Everything else, including all errors, is left to the parser.

const (
	fastDepth = 32
	fastNames = 128 // Of all open objects together.
)

// isPlainCanonical reports whether s is certain to be the canonical text of one value.
func isPlainCanonical(s string) bool {
	var (
		closers [fastDepth]byte  // Of the open containers.
		firsts  [fastDepth]uint8 // The position in names at which each begins.
		names   [fastNames]uint32
	)
	for i, depth, named := 0, 0, 0; i < len(s); i++ {
		if depth > 0 && closers[depth-1] == '}' {
			end := plainStringEnd(s, i)
			if end == 0 || end+1 >= len(s) || s[end] != ':' || named == fastNames {
				return false
			}
			name := nameDigest(s[i:end])
			for _, other := range names[firsts[depth-1]:named] {
				if other == name {
					return false
				}
			}
			names[named], named, i = name, named+1, end+1
		}
		const toCloser = ']' - '[' // The same for braces.
		switch c := s[i]; {
		case c == '"':
			i = plainStringEnd(s, i)
		case c != '[' && c != '{':
			i = plainScalarEnd(s, i)
		case i+1 < len(s) && s[i+1] == c+toCloser:
			i += 2
		case depth == fastDepth:
			return false
		default:
			closers[depth], firsts[depth] = c+toCloser, uint8(named)
			depth++
			continue
		}
		if i == 0 {
			return false
		}
		for ; depth > 0 && i < len(s) && s[i] == closers[depth-1]; i++ {
			depth--
			named = int(firsts[depth])
		}
		if depth == 0 || i == len(s) || s[i] != ',' {
			return depth == 0 && i == len(s)
		}
	}
	return false
}

// nameDigest is equal for equal names, which include their quotes. A collision only costs time.
func nameDigest(name string) uint32 {
	n := len(name)
	return uint32(name[1]) | uint32(name[n-2])<<8 | uint32(name[max(n-3, 0)])<<16 | (uint32(name[n/2])+uint32(n)*31)<<24
}

// plainStringEnd returns the end of the string at s[i] if it is ASCII without escapes, or else 0.
func plainStringEnd(s string, i int) int {
	if end := skipPlain(s, i+1); end < len(s) && s[end] == '"' && s[i] == '"' {
		return end + 1
	}
	return 0
}

// plainScalarEnd returns the end of the literal or short canonical decimal at s[i], or else 0.
func plainScalarEnd(s string, i int) int {
	switch rest := s[i:]; {
	case isDigit(s[i]):
	case strings.HasPrefix(rest, "true"), strings.HasPrefix(rest, "null"):
		return i + len("true")
	case strings.HasPrefix(rest, "false"):
		return i + len("false")
	case strings.HasPrefix(rest, "-0."), s[i] == '-' && !strings.HasPrefix(rest, "-0"):
		i++
	}
	end := digitsEnd(s, i)
	whole := end - i
	switch {
	case whole == 0 || whole > exactDigits || whole > 1 && s[i] == '0':
		return 0
	case end == len(s) || s[end] != '.':
		return end
	}
	if fraction := s[end+1 : digitsEnd(s, end+1)]; fraction != "" && isCanonicalDecimal(whole, fraction) {
		return end + 1 + len(fraction)
	}
	return 0
}
