// Package suggest finds the names that a mistyped word may stand for.
package suggest

import (
	"slices"
	"strings"
)

// Closest returns the names that are closest to word, or nil if none is close. A name is close if
// word is a prefix of it or differs by one edit, or by two in a longer word.
func Closest(word string, names []string) (closest []string) {
	word = strings.ToLower(word)
	letters := len(strings.TrimLeft(word, "-"))
	best := min(2, letters/3, max(1, letters-4))
	for _, name := range names {
		if len(word) > len(name)+best {
			continue // This also bounds the time that a long word takes.
		}
		distance := editDistance(word, name)
		if letters >= 3 && strings.HasPrefix(name, word) {
			distance = min(distance, 1)
		}
		if distance < best {
			best, closest = distance, nil
		}
		if distance == best && !slices.Contains(closest, name) {
			closest = append(closest, name)
		}
	}
	return closest
}

// editDistance counts the insertions, deletions, substitutions and swaps of adjacent bytes that
// turn a into b.
func editDistance(a, b string) int {
	var older, previous []int
	for i := range len(a) + 1 {
		row := make([]int, len(b)+1)
		for j := range row {
			switch {
			case i == 0 || j == 0:
				row[j] = i + j
			case a[i-1] == b[j-1]:
				row[j] = previous[j-1]
			default:
				row[j] = 1 + min(previous[j], row[j-1], previous[j-1])
				if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
					row[j] = min(row[j], older[j-2]+1)
				}
			}
		}
		older, previous = previous, row
	}
	return previous[len(b)]
}
