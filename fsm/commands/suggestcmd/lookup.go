package suggestcmd

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/fsm/search/pipeline"
)

const (
	exactRank   = 1 << 31 // Of a string that equals the prefix.
	fuzzyFactor = 1 / (math.E * math.E)
	trimFactor  = 10 // TRIM drops the matches that the best one exceeds by more than this factor.
)

type match struct {
	*entry
	rank float64
}

func compareMatches(a, b match) int {
	if a.rank != b.rank {
		return cmp.Compare(b.rank, a.rank)
	}
	return a.compare(b.entry)
}

// A lookup finds the best completions of a prefix in lower case.
type lookup struct {
	prefix    string
	spellings []string // The prefixes of exact matches.
	best      pipeline.Top[match]
	fuzzy     bool // The exact matches are done.
}

func (n *node) complete(prefix string, o getOptions) []match {
	l := lookup{prefix: prefix, spellings: []string{prefix}, best: pipeline.Top[match]{Limit: int(o.limit), Compare: compareMatches}}
	if o.respell {
		l.spellings = n.spellings(prefix)
	}
	for _, spelling := range l.spellings {
		l.scan(n, spelling, &entry{})
	}
	if l.fuzzy = o.fuzzy; l.fuzzy {
		for _, variant := range n.variants(prefix) {
			l.scan(n, variant, &entry{})
		}
	}
	slices.SortFunc(l.best.Items, compareMatches)
	found := l.best.Items
	for o.trim && len(found) > 1 && found[len(found)-1].rank < found[0].rank/trimFactor {
		found = found[:len(found)-1]
	}
	return found
}

// isExact reports whether an entry matches without FUZZY.
func (l *lookup) isExact(e *entry) bool {
	return slices.ContainsFunc(l.spellings, func(s string) bool { return strings.HasPrefix(e.folded, s) })
}

// weigh lowers a score by the number of bytes that a completion adds.
func (l *lookup) weigh(score float64, length int) float64 {
	added := max(length-len(l.prefix), 0)
	if l.fuzzy {
		score *= fuzzyFactor
	} else if added == 0 {
		return max(score, exactRank)
	}
	return score / math.Sqrt(float64(1+added))
}

// bound returns a rank that no entry of n exceeds.
func (l *lookup) bound(n *node) float64 {
	if n == nil {
		return 0
	}
	return max(l.weigh(n.bestShort, int(n.shortest)), l.weigh(n.bestLong, int(n.shortest)+1))
}

// scan offers the entries that begin with start. All entries of n follow low.
func (l *lookup) scan(n *node, start string, low *entry) {
	switch {
	case n == nil || !l.best.Admits(match{low, l.bound(n)}):
	case strings.HasPrefix(n.folded, start):
		l.scanAround(n, start, low)
	case n.folded < start:
		l.scan(n.right, start, n.entry)
	default:
		l.scan(n.left, start, low)
	}
}

// scanAround is scan for a tree whose root matches. It visits the more promising child first, so
// that it can usually skip the other one.
func (l *lookup) scanAround(n *node, start string, low *entry) {
	m := match{n.entry, l.weigh(n.score, len(n.folded))}
	if l.best.Admits(m) && (!l.fuzzy || !l.isExact(n.entry)) {
		l.best.Add(m)
	}
	if l.bound(n.right) > l.bound(n.left) {
		l.scan(n.right, start, n.entry)
		l.scan(n.left, start, low)
	} else {
		l.scan(n.left, start, low)
		l.scan(n.right, start, n.entry)
	}
}

// variants returns the prefixes of entries that differ from prefix by one character. None of them
// begins with another.
func (n *node) variants(prefix string) (distinct []string) {
	var all []string
	consider := func(s string) {
		if e := n.withPrefix(s); e != nil {
			all = append(all, e.folded[:len(s)])
		}
	}
	for i := range prefix {
		head, tail := prefix[:i], prefix[characterEnd(prefix, i):]
		consider(head + tail)
		e := n.first(func(e *entry) bool { return e.folded > head })
		for tail != "" && e != nil && strings.HasPrefix(e.folded, head) {
			longer := e.folded[:characterEnd(e.folded, i)]
			consider(longer + tail)
			consider(longer + prefix[i:])
			e = n.first(func(e *entry) bool { return e.folded > longer && !strings.HasPrefix(e.folded, longer) })
		}
	}
	slices.Sort(all)
	for _, s := range all {
		if distinct == nil || !strings.HasPrefix(s, distinct[len(distinct)-1]) {
			distinct = append(distinct, s)
		}
	}
	return distinct
}

func characterEnd(s string, i int) int {
	_, size := utf8.DecodeRuneInString(s[i:])
	return i + size
}
