package suggestcmd

import "strings"

// FT.SUGGET finds autocomplete suggestions by prefix, regardless of case. The dictionary is a tree
// that is sorted by the lower-case form of its entries.
//
// Lower case does not equate "ß" with "ss", or "ς" with "σ". The stored order of entries depends on
// it, so a lookup tries each spelling of its prefix instead.

// equivalents lists the pairs of spellings. Both have the same length, and so the same rank.
var equivalents = [][2]string{{"ss", "ß"}, {"σ", "ς"}}

// maxRespelled is the number of places at which a prefix is varied. Each can double the work.
const maxRespelled = 8

// spellings returns the equivalents of a prefix that may have entries. None begins with another.
func (n *node) spellings(prefix string) []string {
	heads, done := []string{""}, 0
	for i, places := 0, 0; i < len(prefix) && places < maxRespelled; i = max(i+1, done) {
		pair, found := equivalentsAt(prefix[i:])
		if !found {
			continue
		}
		var longer []string
		for _, head := range heads {
			for _, letters := range pair {
				if s := head + prefix[done:i] + letters; n.withPrefix(s) != nil {
					longer = append(longer, s)
				}
			}
		}
		heads, done, places = longer, i+len(pair[0]), places+1
	}
	for i := range heads {
		heads[i] += prefix[done:]
	}
	return heads
}

// equivalentsAt returns the spellings of the letters with which the rest of a prefix starts.
func equivalentsAt(rest string) (pair [2]string, found bool) {
	for _, pair := range equivalents {
		if strings.HasPrefix(rest, pair[0]) || strings.HasPrefix(rest, pair[1]) {
			return pair, true
		}
	}
	return [2]string{"s", "ß"}, rest == "s"
}
