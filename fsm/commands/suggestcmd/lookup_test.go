package suggestcmd

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/text"
	"github.com/quorate/quorate/test/seeds"
)

// completeByScan is the model: it compares the prefix with each prefix of each entry.
func completeByScan(all map[string]*entry, prefix string, fuzzy bool, limit int) (found []match) {
	sigma := func(s string) string { return strings.ReplaceAll(s, "ς", "σ") }
	for _, e := range all {
		l, near := lookup{prefix: prefix, fuzzy: !strings.HasPrefix(sigma(e.folded), sigma(prefix))}, false
		for i := range e.folded + " " {
			near = near || text.WithinDistance([]rune(prefix), e.folded[:i], 1)
		}
		if !l.fuzzy || fuzzy && near {
			found = append(found, match{e, l.weigh(e.score, len(e.folded))})
		}
	}
	slices.SortFunc(found, compareMatches)
	return found[:min(limit, len(found))]
}

func (n *node) isBalanced() bool {
	return n == nil || n.levels-min(n.left.height(), n.right.height()) <= 2 && n.left.isBalanced() && n.right.isBalanced()
}

func TestLookupAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	word := func(length int) (s string) {
		for range length {
			s += string([]rune("aσAéÉς")[r.IntN(6)])
		}
		return s
	}
	var root *node
	all := map[string]*entry{}
	for range 1500 {
		e := newEntry([]byte(word(1 + r.IntN(7))))
		if e.score = float64(r.IntN(5) - 1); all[e.text] != nil && r.IntN(2) == 0 {
			root = root.without(e)
			delete(all, e.text)
		} else {
			root, all[e.text] = root.with(e), e
		}
		prefix, fuzzy, limit := text.Lower(word(r.IntN(5))), r.IntN(2) == 0, 1<<r.IntN(8)
		got, want := root.complete(prefix, getOptions{fuzzy: fuzzy, respell: true, limit: int64(limit)}), completeByScan(all, prefix, fuzzy, limit)
		if !slices.Equal(got, want) || !root.isBalanced() {
			t.Fatalf("prefix %q, fuzzy %v, balanced %v: got %v, want %v", prefix, fuzzy, root.isBalanced(), got, want)
		}
	}
}

func numbered(size int, score func(i int) int) *node {
	all := make([]*entry, size)
	for i := range all {
		all[i] = newEntry(fmt.Append(nil, "item", i))
	}
	slices.SortFunc(all, (*entry).compare)
	for i, e := range all {
		e.score = float64(score(i))
	}
	return build(all)
}

func TestLookupSkipsMostEntries(t *testing.T) {
	for _, line := range [][2]int{{50_000, -1}, {50_000, 0}, {50_000, 1}, {-1, -1}} {
		root, comparisons := numbered(50_000, func(i int) int { return line[0] + line[1]*i }), 0
		l := lookup{prefix: "i", best: pipeline.Top[match]{Limit: 5, Compare: func(a, b match) int {
			comparisons++
			return compareMatches(a, b)
		}}}
		if l.scan(root, l.prefix); comparisons > 1000 {
			t.Errorf("scores %v: %d comparisons", line, comparisons)
		}
	}
}

func BenchmarkComplete(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 0))
	skewed := func(int) int { return r.IntN(1 + r.IntN(1000)) }
	for _, size := range []int{100_000, 1_000_000} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			root := numbered(size, skewed)
			for b.Loop() {
				root.complete("item"+strconv.Itoa(skewed(0)), getOptions{respell: true, limit: 5})
			}
		})
	}
}
