package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file parses the query string of FT.SEARCH and FT.AGGREGATE into a tree, by recursive
// descent. Adjacent operands form an intersection, and "|" forms a union. "-" negates an operand,
// "~" makes it optional, "@field:" restricts it to a field, and "=>" adds attributes or a vector
// search. The dialect is the version of Redis's query syntax that the client has selected.

// Options are the arguments of a command that affect the meaning of its query.
type Options struct {
	Dialect               int
	Params                map[string]string
	Language              text.Language
	Verbatim, NoStopWords bool
	NoStems               bool // Words are expanded only to their synonyms.
	Slop                  int  // -1 for none.
	InOrder               bool
	InFields              []string // Empty for all text fields.
	MinPrefix             int      // In bytes.
}

// maxParamBytes bounds the total size of all uses of parameters.
const maxParamBytes = 16 << 20

// A parser returns a nil node for a part of the query that has only stop words.
type parser struct {
	scanner
	Options
	schema *schema.Schema
	query  *Query

	fields  []*schema.Field // Where words are searched.
	inField bool            // A field modifier applies.

	operators, parentheses int // Those that enclose the current position.
	nodes, paramBytes      int
	namesField             []bool // See atField.
}

// Parse parses a query for an index.
func Parse(source string, s *schema.Schema, o Options) (*Query, error) {
	if len(source) > MaxBytes {
		return nil, fmt.Errorf("Syntax error: the query has %d bytes, and the limit is %d", len(source), MaxBytes)
	}
	p := &parser{scanner: scanner{source: source, rest: source}, Options: o, schema: s, query: &Query{}}
	for _, f := range s.Fields {
		if f.Type == schema.Text && (len(o.InFields) == 0 || s.NoFields || slices.Contains(o.InFields, f.Name)) {
			p.fields = append(p.fields, f)
		}
	}
	if !p.atEnd() {
		p.query.Root = p.expression()
	}
	if p.query.Root == nil {
		p.query.Root = p.node(Nothing)
	}
	if p.acceptAll("=>", "[") {
		p.knn()
	}
	if p.skipPunctuation(); p.rest != "" {
		p.syntax("expected the end of the query")
	}
	return p.query, p.err
}

func (p *parser) node(op Op, children ...*Node) *Node {
	if p.nodes++; p.nodes > MaxNodes {
		p.syntax("a query can have %d terms and operators", MaxNodes)
	}
	return p.adopt(&Node{Op: op, Weight: 1, Slop: p.Slop, InOrder: p.InOrder}, children)
}

// adopt adds children to n, and returns n.
func (p *parser) adopt(n *Node, children []*Node) *Node {
	for _, child := range children {
		n.height = max(n.height, child.height+1)
	}
	n.Children = append(n.Children, children...)
	p.checkDepth(n.height, MaxDepth)
	return n
}

// maxParentheses bounds the stack that a chain such as "((a|b)|c)" takes.
const maxParentheses = 2048

func (p *parser) checkDepth(depth, limit int) {
	if depth > limit {
		p.syntax("a query can have %d levels of nesting", limit)
	}
}

// join combines the children that are not nil. A chain such as "((a|b)|c)|d", which filter builders
// produce, becomes one node.
func (p *parser) join(op Op, children ...*Node) *Node {
	if children = slices.DeleteFunc(children, func(n *Node) bool { return n == nil }); len(children) == 0 {
		return nil
	}
	first := children[0]
	chain := first.Op == op && !first.sealed
	if (op == And || op == Or) && (chain || len(children) == 1) {
		return p.adopt(first, children[1:])
	}
	return p.node(op, children...)
}

func (p *parser) needDialect2(feature string) {
	if p.Dialect < 2 {
		p.syntax("%s needs DIALECT 2", feature)
	}
}

// atPhrase does not mistake the apostrophes of two words for quotes.
func (p *parser) atPhrase() bool {
	afterWord := p.offset() > 0 && !text.IsSeparator(p.source[p.offset()-1])
	return p.atQuoted(`"`) || p.Dialect > 1 && !afterWord && p.atQuoted("'")
}

// skipPunctuation skips the characters that only separate words.
func (p *parser) skipPunctuation() {
	for !p.at("=>") && p.rest != "" && !p.atWord() && !p.atPhrase() && !strings.Contains(`()[]{}|-~*%@$:;"`, p.rest[:1]) {
		p.rest = p.rest[1:]
	}
}

// atEnd reports whether a sequence of operands ends here.
func (p *parser) atEnd() bool {
	p.skipPunctuation()
	return p.rest == "" || p.at(")") || p.at("|") || p.at("=>")
}

// expression parses intersections and unions. In dialect 1, a union binds more tightly.
func (p *parser) expression() *Node {
	if p.Dialect == 1 {
		return p.sequence(func() *Node { return p.union(p.unary) })
	}
	return p.union(func() *Node { return p.sequence(p.unary) })
}

func (p *parser) sequence(operand func() *Node) *Node {
	children := []*Node{operand()}
	for !p.atEnd() {
		children = append(children, operand())
	}
	return p.join(And, children...)
}

func (p *parser) union(operand func() *Node) *Node {
	children := []*Node{operand()}
	for p.atEnd() && p.accept("|") {
		children = append(children, operand())
	}
	return p.join(Or, children...)
}

func (p *parser) unary() (n *Node) {
	switch p.skipPunctuation(); {
	case !p.atNegativeNumber() && p.accept("-"):
		return p.join(Not, p.operandOf(Not))
	case p.accept("~"):
		return p.join(Optional, p.operandOf(Optional))
	case p.accept("("):
		p.parentheses++
		p.checkDepth(p.parentheses, maxParentheses)
		n = p.expression()
		p.expect(")")
		p.parentheses--
	case p.accept("@"):
		n = p.fieldCondition()
	case p.acceptAll("ismissing", "(", "@"):
		n = p.isMissing()
	default:
		n = p.textOperand()
	}
	for p.acceptAll("=>", "{") {
		target := n
		if target == nil {
			target = p.node(Nothing)
		}
		p.attributes(func(r *options.Reader) { target.readAttribute(r) })
	}
	return n
}

// attributes parses "$name: value; ... }", and passes each pair to read.
func (p *parser) attributes(read func(*options.Reader)) {
	for p.err == nil && !p.accept("}") {
		p.expect("$")
		name := p.word()
		p.expect(":")
		p.option(name, read)
		if !p.at("}") {
			p.expect(";")
		}
	}
}

// option passes a name and the next value to read.
func (p *parser) option(name string, read func(*options.Reader)) {
	r := options.Reader{Rest: []string{name, p.value()}}
	if read(&r); r.Err != nil {
		p.syntax("%v", r.Err)
	}
}

func (n *Node) readAttribute(r *options.Reader) {
	n.sealed = true
	switch {
	case r.Accept("WEIGHT"):
		n.Weight, n.Weighted = r.Float(0, schema.MaxWeight), true
	case r.Accept("SLOP"):
		n.Slop = r.Int(-1, MaxBytes)
	case r.Accept("INORDER"):
		n.InOrder = readBool(r)
	case r.Accept("PHONETIC"):
		if readBool(r) {
			r.Unsupported("Phonetic matching")
		}
	case n.Op == VectorRange:
		n.Vector.ReadOption(r)
	default:
		r.Failf("Invalid attribute %.80s", r.Text())
	}
}

func readBool(r *options.Reader) bool {
	if r.Accept("TRUE") || r.Accept("1") {
		return true
	}
	if !r.Accept("FALSE") && !r.Accept("0") {
		r.Failf("%.40q is neither true nor false", r.Text())
	}
	return false
}

// valueEnds lists the bytes that end a value.
const valueEnds = spaces + ",;|()]}"

// value returns a parameter, or the text up to the next space or closing character.
func (p *parser) value() string {
	if p.accept("$") {
		return p.param()
	}
	raw := p.until(valueEnds)
	if raw == "" {
		p.syntax("expected a value")
	}
	return text.Unescape(raw)
}

// param returns the value of the parameter whose name follows.
func (p *parser) param() string {
	p.needDialect2("a parameter")
	name := p.word()
	value, ok := p.Params[name]
	if !ok {
		p.fail(fmt.Errorf("No such parameter `%.80s`", name))
	}
	if p.paramBytes += len(value); p.paramBytes > maxParamBytes {
		p.syntax("the parameters of a query can add up to %d bytes", maxParamBytes)
		return ""
	}
	return value
}
