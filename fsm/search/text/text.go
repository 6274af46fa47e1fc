// Package text splits text into words, stems them, and matches them against patterns.
package text

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"
)

// separators marks the bytes between words: ASCII control characters, and punctuation except "_".
var separators = func() (is [256]bool) {
	for c := range rune(utf8.RuneSelf) {
		is[c] = c != '_' && !unicode.IsLetter(c) && !unicode.IsDigit(c)
	}
	return is
}()

// IsSeparator reports whether a byte ends a word unless a backslash precedes it.
func IsSeparator(c byte) bool { return separators[c] }

// CutWord returns the word at the start of s without its escapes, and the number of bytes that it
// occupies. That is zero if s starts with a separator.
func CutWord(s string) (word string, n int) {
	escaped := false
	for ; n < len(s); n++ {
		if s[n] == '\\' && n+1 < len(s) {
			escaped = true
			n++
		} else if separators[s[n]] {
			break
		}
	}
	if escaped {
		return Unescape(s[:n]), n
	}
	return s[:n], n
}

// Unescape removes each backslash that precedes a separator.
func Unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) && (separators[s[i+1]] || s[i+1] == '_') {
			i++
		}
		out = append(out, s[i])
	}
	return string(out)
}

// Words yields the words of s in lower case. They may share memory with s.
func Words(s string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := s; rest != ""; {
			word, n := CutWord(rest)
			if n > 0 && !yield(Fold(word)) {
				return
			}
			rest = rest[max(n, 1):]
		}
	}
}

// Fold returns the form in which words and tags are compared. It is like Lower, and also drops a
// combining dot after "i", which other programs produce as the lower case of "İ".
func Fold(s string) string {
	for i := range len(s) {
		if c := s[i]; c >= utf8.RuneSelf || 'A' <= c && c <= 'Z' {
			return strings.ReplaceAll(Lower(s), "i\u0307", "i")
		}
	}
	return s
}

// DefaultStopWords lists the words that are not indexed. Source: Redis's page "Stop words".
var DefaultStopWords = strings.Fields(`a is the an and are as at be but by for if in into it no not of
	on or such that their then there these they this to was will with`)
