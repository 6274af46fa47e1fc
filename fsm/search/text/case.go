package text

// This file converts between upper and lower case as Unicode 15.0 does, whichever version of Go
// builds the program. Replicas must compute the same words, and the order of stored suggestions
// depends on their lower case, but the tables of package unicode grow with Go's releases.
//
// Unicode never adds or removes a case pair between two existing characters. It is therefore enough
// to ignore the pairs that include a newer character, and no copy of the old tables is needed.

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

// assigned holds the characters of Unicode 15.0.
var assigned = rangetable.Assigned("15.0.0")

// paired returns other, the other case of r, if Unicode 15.0 has both characters, and otherwise r.
func paired(r, other rune) rune {
	if r < utf8.RuneSelf || r == other || unicode.Is(assigned, r) && unicode.Is(assigned, other) {
		return other
	}
	return r
}

func toLower(r rune) rune { return paired(r, unicode.ToLower(r)) }
func toUpper(r rune) rune { return paired(r, unicode.ToUpper(r)) }

// Upper converts s to upper case.
func Upper(s string) string { return strings.Map(toUpper, s) }

// Lower converts s to lower case. If s is not UTF-8, only its ASCII letters change, so that
// different binary values stay different.
func Lower(s string) string {
	if utf8.ValidString(s) {
		return strings.Map(toLower, s)
	}
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] += 'a' - 'A'
		}
	}
	return string(b)
}
