package luagen

// This file reads the grammar. Its notation is:
//
//	# A comment.
//	name: attribute ...
//		alternative | <weight marker ...> alternative
//		a long alternative
//			that continues here
//
// An alternative is Lua text in which $name expands a rule, $name{a,b} expands it between a and b
// times, and $int<a,b> is an integer in that range. $empty is nothing, $newline is a line break of
// any kind, and $open and $close are long brackets that nest. Outside quotes, the generator may put
// line breaks and comments between tokens.
//
// The default weight is 1. The marker leaf names the alternatives that remain when the program is
// deep or long enough. The markers loop, vararg and coroutine restrict an alternative to that
// context. The attributes of a rule are:
//
//	text       the alternatives are part of one token and are copied unchanged
//	statement  a separator follows, and the depth of expressions starts again
//	section    the size limit starts again
//	function   leaves the contexts loop and vararg, as the keyword does within an alternative
//	loop, vararg, coroutine
//	           enters that context
//	damaged    some tokens of the expansion are deleted, replaced or inserted
//	shrink=x   the shrinker may replace the expansion with x, or with a nested one of this rule

import (
	"embed"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
)

//go:embed grammar
var grammarFiles embed.FS

// contexts is a set of the constructs that enclose a place in a program.
type contexts uint8

const (
	inLoop contexts = 1 << iota
	inVararg
	inCoroutine
)

var contextNames = map[string]contexts{"loop": inLoop, "vararg": inVararg, "coroutine": inCoroutine}

// A rule is a nonterminal of the grammar. It does not change after the grammar has been read.
type rule struct {
	name         string
	alternatives []alternative
	hasLeaves    bool

	text, statement, section, damaged bool
	leaves, enters                    contexts
	shrinkable                        bool
	simplest                          string // replaces an expansion if the rule is shrinkable
}

// An alternative is one way to expand a rule.
type alternative struct {
	items  []item
	weight float64
	leaf   bool
	needs  contexts
}

type itemKind uint8

const (
	literalItem itemKind = iota
	gapItem              // text, or a line break or comment in its place
	ruleItem
	repeatItem
	integerItem
	newlineItem
	openItem
	closeItem
)

var builtins = map[string]itemKind{
	"int": integerItem, "empty": literalItem, "newline": newlineItem,
	"open": openItem, "close": closeItem,
}

// An item is a part of an alternative.
type item struct {
	kind      itemKind
	text      string // of a ruleItem or a repeatItem: the name of the rule
	leaves    contexts
	low, high int // inclusive bounds of a repeatItem or an integerItem
}

// A grammar has the rules by name, and the helper functions that all programs start with.
type grammar struct {
	rules   map[string]*rule
	prelude string
}

var (
	markersPattern   = regexp.MustCompile(`^<([0-9a-z][0-9a-z. ]*)> `)
	referencePattern = regexp.MustCompile(`^\$([A-Za-z]+)(?:[{<](-?\d+),(-?\d+)[}>])?`)
	selectorPattern  = regexp.MustCompile(`^[.:][A-Za-z_$]`)
	commentPattern   = regexp.MustCompile(`(?m)^--.*`)
)

// readGrammar reads the embedded files.
func readGrammar() (*grammar, error) {
	prelude, err := grammarFiles.ReadFile("grammar/prelude.lua")
	if err != nil {
		return nil, err
	}
	words := strings.Fields(commentPattern.ReplaceAllString(string(prelude), ""))
	g := &grammar{rules: map[string]*rule{}, prelude: strings.Join(words, " ") + "\n"}
	names, err := fs.Glob(grammarFiles, "grammar/*.txt")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		text, err := grammarFiles.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if err := g.addRules(string(text)); err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
	}
	for name, r := range g.rules {
		if len(r.alternatives) == 0 {
			return nil, fmt.Errorf("rule %q is used but not defined", name)
		}
	}
	return g, nil
}

// rule returns the rule with this name, which may be defined later.
func (g *grammar) rule(name string) *rule {
	if g.rules[name] == nil {
		g.rules[name] = &rule{name: name}
	}
	return g.rules[name]
}

func (g *grammar) addRules(text string) error {
	var r *rule
	for line := range strings.SplitSeq(strings.ReplaceAll(text, "\n\t\t", " "), "\n") {
		switch {
		case line == "" || line[0] == '#':
		case line[0] != '\t':
			name, attributes, _ := strings.Cut(line, ":")
			if r = g.rule(name); len(r.alternatives) > 0 {
				return fmt.Errorf("rule %q is defined twice", name)
			}
			if err := r.setAttributes(attributes); err != nil {
				return err
			}
		case r == nil:
			return fmt.Errorf("alternative %q precedes the first rule", line)
		default:
			for source := range strings.SplitSeq(line[1:], " | ") {
				if err := g.addAlternative(r, source); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (r *rule) setAttributes(attributes string) error {
	for word := range strings.FieldsSeq(attributes) {
		switch name, value, _ := strings.Cut(word, "="); name {
		case "text":
			r.text = true
		case "statement":
			r.statement = true
		case "section":
			r.section = true
		case "damaged":
			r.damaged = true
		case "function":
			r.leaves = inLoop | inVararg
		case "shrink":
			r.shrinkable, r.simplest = true, value
		default:
			if contextNames[name] == 0 {
				return fmt.Errorf("rule %q: unknown attribute %q", r.name, word)
			}
			r.enters |= contextNames[name]
		}
	}
	return nil
}

func (g *grammar) addAlternative(r *rule, source string) error {
	a := alternative{weight: 1}
	if m := markersPattern.FindStringSubmatch(source); m != nil {
		source = source[len(m[0]):]
		for word := range strings.FieldsSeq(m[1]) {
			switch weight, err := strconv.ParseFloat(word, 64); {
			case err == nil:
				a.weight = weight
			case word == "leaf":
				a.leaf, r.hasLeaves = true, true
			case contextNames[word] != 0:
				a.needs |= contextNames[word]
			default:
				return fmt.Errorf("rule %q: unknown marker %q", r.name, word)
			}
		}
	}
	a.items = g.split(source, r.text)
	r.alternatives = append(r.alternatives, a)
	return nil
}

// split divides an alternative into items. There is no gap before the parenthesis of a call, where
// Lua 5.1 forbids a line break.
func (g *grammar) split(source string, isText bool) []item {
	var items []item
	var quote byte
	for i := 0; i < len(source); i++ {
		if m := referencePattern.FindStringSubmatch(source[i:]); m != nil {
			it := g.reference(m[1], m[2], m[3])
			if strings.Contains(source[:i], "function ") || strings.Contains(source[:i], "function(") {
				it.leaves = inLoop | inVararg
			}
			items = append(items, it)
			i += len(m[0]) - 1
			continue
		}
		c, between := source[i], !isText && quote == 0
		switch {
		case between && c == ' ':
			items = append(items, item{kind: gapItem, text: " "})
			continue
		case between && (c == ')' || c == '}' || selectorPattern.MatchString(source[i:]) &&
			!strings.HasPrefix(source[i+1:], "$int")):
			items = append(items, item{kind: gapItem})
		case between && (c == '"' || c == '\''):
			quote = c
		case c == quote && source[i-1] != '\\':
			quote = 0
		}
		if n := len(items) - 1; n >= 0 && items[n].kind == literalItem {
			items[n].text += source[i : i+1]
		} else {
			items = append(items, item{text: source[i : i+1]})
		}
		if between && (c == '(' || c == '{') {
			items = append(items, item{kind: gapItem})
		}
	}
	return items
}

func (g *grammar) reference(name, low, high string) item {
	var it item
	it.low, _ = strconv.Atoi(low) // digits, or empty for 0
	it.high, _ = strconv.Atoi(high)
	if kind, ok := builtins[name]; ok {
		it.kind = kind
		return it
	}
	it.kind, it.text = ruleItem, g.rule(name).name
	if high != "" {
		it.kind = repeatItem
	}
	return it
}
