package suggestcmd

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/fsm/search/pipeline"
)

// This file finds the completions for FT.SUGGET in a sorted tree of suggestions. The rank of a
// match is its score, reduced for a longer string and for a fuzzy match, whose prefix differs by
// one character. Each node knows the highest scores below it, so the search skips subtrees that
// cannot improve the best matches so far.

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
		l.scan(n, spelling)
	}
	if l.fuzzy = o.fuzzy; l.fuzzy && l.best.Admits(match{&entry{}, l.bound(n)}) {
		for _, variant := range n.variants(prefix) {
			l.scan(n, variant)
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
		return math.Inf(-1)
	}
	rank, shorter := math.Inf(-1), math.Inf(-1)
	for i, score := range n.best {
		if score > shorter || score < 0 { // Otherwise, a shorter string ranks at least as high.
			rank, shorter = max(rank, l.weigh(score, int(n.shortest)+i)), max(shorter, score)
		}
	}
	if rank < 0 { // Length raises a negative score.
		rank = max(rank, l.weigh(n.best[lastLength], int(n.longest)))
	}
	return rank
}

// A branch is a subtree that a scan may visit.
type branch struct {
	*node
	limit match // No entry of the subtree precedes it in the result.
	// These report whether the entries before and after the subtree match. If both do, all do.
	afterMatch, beforeMatch bool
}

// scan offers the entries that begin with start.
func (l *lookup) scan(n *node, start string) {
	n = n.withPrefix(start)
	l.visit(branch{node: n, limit: match{&entry{}, l.bound(n)}}, start)
}

// visit scans a branch whose root matches. It takes the more promising child first, so that it can
// usually skip the other one.
func (l *lookup) visit(b branch, start string) {
	if b.node == nil || !l.best.Admits(b.limit) {
		return
	}
	m := match{b.entry, l.weigh(b.score, len(b.folded))}
	if l.best.Admits(m) && (!l.fuzzy || !l.isExact(b.entry)) {
		l.best.Add(m)
	}
	left, right := b.left, b.right
	if !b.afterMatch {
		left = left.withPrefix(start)
	}
	if !b.beforeMatch {
		right = right.withPrefix(start)
	}
	first := branch{left, match{b.limit.entry, l.bound(left)}, b.afterMatch, true}
	second := branch{right, match{b.entry, l.bound(right)}, true, b.beforeMatch}
	if second.limit.rank > first.limit.rank {
		first, second = second, first
	}
	l.visit(first, start)
	l.visit(second, start)
}

// variants returns the prefixes of entries that differ from prefix by one character. None of them
// begins with another.
func (n *node) variants(prefix string) (distinct []string) {
	var all []string
	consider := func(n *node, s string) {
		if e := n.withPrefix(s); e != nil {
			all = append(all, e.folded[:len(s)])
		}
	}
	for i := range prefix {
		head, tail := prefix[:i], prefix[characterEnd(prefix, i):]
		n = n.withPrefix(head)
		consider(n, head+tail)
		e := n.first(func(e *entry) bool { return e.folded > head })
		for tail != "" && e != nil && strings.HasPrefix(e.folded, head) {
			longer := e.folded[:characterEnd(e.folded, i)]
			below := n.withPrefix(longer)
			consider(below, longer+tail)
			consider(below, longer+prefix[i:])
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
