// Package query parses the query language of FT.SEARCH and FT.AGGREGATE.
//
// The parser works on the text without a separate lexer, because words, tags, ranges and attributes
// each have their own lexical rules. Parameters become values in the tree and are never parsed as
// syntax. Source: Redis's pages "Query syntax" and "Query dialects", and recorded replies.
package query

import (
	"slices"

	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/search/schema"
)

// These limits apply to one query.
const (
	MaxBytes = 1 << 20
	MaxDepth = 256
	MaxNodes = 16384
)

// Op is the kind of a Node.
type Op uint8

// Each comment names the fields of Node that apply.
const (
	Nothing     Op = iota
	Everything     //
	And            // Children, Slop, InOrder.
	Or             // Children.
	Not            // One child.
	Optional       // One child, which affects only the score.
	Word           // Fields; Patterns has the word, and then its synonyms.
	Tags           // Field, Patterns.
	Range          // Field, Min, Max.
	Radius         // Field, Circle.
	IsMissing      // Field.
	VectorRange    // Vector.
	Keys           // Patterns, which are exact.
)

// A Node is a condition on documents.
type Node struct {
	Op       Op
	Children []*Node
	Weight   float64
	Weighted bool // The query has set Weight, so conditions other than words count for the score too.
	Slop     int  // How many other words may lie between the children; -1 for any number.
	InOrder  bool

	Field    *schema.Field
	Fields   []*schema.Field
	Patterns []Pattern
	Min, Max float64 // Both are inclusive.
	Circle   *geo.Shape
	Vector   *Vector

	sealed bool // A phrase or an attribute applies to exactly these children.
	height int  // The levels of nodes below this one.
}

// Match is how a Pattern is compared with the words or tags of an index.
type Match uint8

// These are the kinds of Pattern.
const (
	Exact Match = iota
	Stemmed
	Prefix
	Suffix
	Infix
	Wildcard
	Fuzzy
)

// A Pattern selects words or tags.
type Pattern struct {
	Match    Match
	Distance uint8 // For Fuzzy.
	Text     string
	Stem     string // For Stemmed.
}

// Vector describes a KNN or VECTOR_RANGE clause.
type Vector struct {
	Field   *schema.Field
	Blob    string
	K, EF   int
	Radius  float64
	Epsilon float64
	Exact   bool   // Do not use the graph.
	Name    string // The property that has the distance, or "".
}

// A Query is a parsed query.
type Query struct {
	Root    *Node
	KNN     *Vector   // Selects among the matches of Root; may be nil.
	Vectors []*Vector // All clauses, including KNN.
}

// Restrict adds a condition that all results must satisfy.
func (q *Query) Restrict(conditions ...*Node) {
	if len(conditions) > 0 {
		q.Root = &Node{Op: And, Weight: 1, Slop: -1, Children: append([]*Node{q.Root}, conditions...)}
	}
}

// Ranks reports whether n has a word or a weight that is not negated.
func (n *Node) Ranks() bool {
	return n.Op != Not && (n.Op == Word || n.Weighted || slices.ContainsFunc(n.Children, (*Node).Ranks))
}

// Words returns the Word nodes below n that are not negated, in the order of the query.
func (n *Node) Words() (words []*Node) {
	switch n.Op {
	case Word:
		return []*Node{n}
	case Not:
		return nil
	}
	for _, child := range n.Children {
		words = append(words, child.Words()...)
	}
	return words
}
