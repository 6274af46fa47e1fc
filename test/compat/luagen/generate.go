package luagen

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

const (
	sectionBytes       = 600 // a section that is longer than this gets only leaves
	maxStatementDepth  = 3
	maxExpressionDepth = 4
)

// A program is a script, and the parts of it that the shrinker may change.
type program struct {
	seed  uint64
	text  string
	spans []span // each span precedes those that it contains
	resp3 bool   // the client that sends the program uses RESP3
}

// A span is a part of a program's text.
type span struct {
	start, end int
	rule       *rule // nil if the part can only be deleted
}

// A generator expands the grammar into one program.
type generator struct {
	rules     map[string]*rule
	rand      *rand.Rand
	out       []byte
	spans     []span
	breaks    []string
	breakRate float64 // probability of a line break or comment in a gap
	limit     int     // length of out from which only leaves are chosen
	brackets  int     // number of open long brackets
	separated bool    // no token has followed the last statement separator
}

// A place describes the surroundings of an expansion.
type place struct {
	contexts                        contexts
	statementDepth, expressionDepth int
}

var (
	breakRates = []float64{0, 0, 0.01, 0.05, 0.2}
	newlines   = []string{"\n", "\n", "\r\n", "\r", "\n\r"}
	separators = []string{"\n", "\n", "\n", "\n", "\n", " ", ";\n", "; "}

	// Most programs have only plain breaks, so that one bug in the lexer does not hide all others.
	plainBreaks = []string{"\n", "\n", "\n", "\n\n", "\t", " -- c\n", " --[[ c ]]"}
	allBreaks   = append([]string{
		"\r\n", "\r", "\n\r", "\f\v", " --\n", " --[ c\n", " --[= c\r", " --[[\n]]", " --[=[ ]]\n\n]=]",
	}, plainBreaks...)
)

// generate returns the program of a seed.
func (g *grammar) generate(seed uint64) *program {
	gen := &generator{rules: g.rules, rand: rand.New(rand.NewPCG(seed, 0))}
	gen.out = append(make([]byte, 0, 4096), g.prelude...)
	gen.breaks, gen.breakRate = plainBreaks, pick(gen.rand, breakRates)
	if gen.rand.IntN(5) == 0 {
		gen.breaks = allBreaks
	}
	gen.expand(g.rules["program"], place{})
	return &program{seed: seed, text: string(gen.out), spans: gen.spans, resp3: gen.rand.IntN(8) == 0}
}

func (g *generator) expand(r *rule, at place) {
	start, firstSpan := len(g.out), len(g.spans)
	if r.shrinkable {
		g.spans = append(g.spans, span{start: start, rule: r})
	}
	at.contexts = at.contexts&^r.leaves | r.enters
	if r.section || r.damaged {
		g.limit = start + sectionBytes
	}
	a := g.choose(r, at)
	switch {
	case r.statement && r.hasLeaves:
		at.statementDepth++
		at.expressionDepth = 0
	case r.hasLeaves && !a.leaf:
		at.expressionDepth++
	}
	for i := range a.items {
		g.emit(&a.items[i], at)
	}
	if r.statement && !g.separated {
		g.out = append(g.out, pick(g.rand, separators)...)
		g.separated = true
	}
	if r.damaged {
		g.spans = g.spans[:firstSpan]
		g.damage(start)
	} else if r.shrinkable {
		g.spans[firstSpan].end = len(g.out)
	}
}

// choose picks an alternative by weight. Leaves become more likely with depth.
func (g *generator) choose(r *rule, at place) *alternative {
	depth, maxDepth := at.expressionDepth+at.statementDepth/2, maxExpressionDepth
	if r.statement {
		depth, maxDepth = at.statementDepth, maxStatementDepth
	}
	onlyLeaves := r.hasLeaves && (len(g.out) > g.limit || g.rand.IntN(maxDepth) < depth)
	allowed := func(a *alternative) bool {
		return a.needs&^at.contexts == 0 && (a.leaf || !onlyLeaves)
	}
	total := 0.0
	for i := range r.alternatives {
		if a := &r.alternatives[i]; allowed(a) {
			total += a.weight
		}
	}
	var chosen *alternative
	for i, rest := 0, float64(g.rand.Float64()*total); i < len(r.alternatives) && rest >= 0; i++ {
		if a := &r.alternatives[i]; allowed(a) {
			chosen, rest = a, rest-a.weight
		}
	}
	return chosen
}

func (g *generator) emit(it *item, at place) {
	at.contexts &^= it.leaves
	switch it.kind {
	case literalItem:
		g.write(it.text)
	case gapItem:
		if g.breakRate > 0 && g.rand.Float64() < g.breakRate {
			g.out = append(g.out, pick(g.rand, g.breaks)...)
		} else if !g.separated {
			g.out = append(g.out, it.text...)
		}
	case ruleItem:
		g.expand(g.rules[it.text], at)
	case repeatItem:
		for range g.between(it.low, it.high) {
			g.repeat(g.rules[it.text], at)
		}
	case integerItem:
		g.write(strconv.Itoa(g.between(it.low, it.high)))
	case newlineItem:
		g.write(pick(g.rand, newlines))
	case openItem:
		g.brackets++
		g.write("[==" + strings.Repeat("=", g.brackets) + "[")
	case closeItem:
		g.write("]==" + strings.Repeat("=", g.brackets) + "]")
		g.brackets--
	}
}

// repeat expands one element of a repetition, which the shrinker may delete.
func (g *generator) repeat(r *rule, at place) {
	i := len(g.spans)
	g.spans = append(g.spans, span{start: len(g.out)})
	g.expand(r, at)
	if !r.text && !g.separated {
		g.out = append(g.out, ' ')
	}
	g.spans[i].end = len(g.out)
}

// write appends text. It inserts a space where two items would join to start a comment or a long
// string. Within a string literal, that space is harmless.
func (g *generator) write(text string) {
	if text == "" {
		return
	}
	if last := g.out[len(g.out)-1]; last == text[0] && (last == '-' || last == '[') {
		g.out = append(g.out, ' ')
	}
	g.out = append(g.out, text...)
	g.separated = false
}

func (g *generator) between(low, high int) int { return low + g.rand.IntN(high-low+1) }

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }
