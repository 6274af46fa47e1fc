package syntax

import "fmt"

// MaxDepth bounds the nesting of blocks and expressions.
const MaxDepth = 200

// parser is a recursive descent parser. It reports errors by panicking with an *Error.
type parser struct {
	scanner
	tok      token
	ahead    token // the token after tok, if its kind is set
	lastLine int   // the scanner's line when the previous token was consumed
	depth    int
	fn       *scope
}

// Parse parses a chunk. depth is the part of MaxDepth that the caller's own nesting has used.
//
// If more is set, Parse calls it when it needs more source. It returns all the source so far, and
// the same again at the end.
func Parse(source string, more func() string, depth int) (chunk *Function, err *Error) {
	defer func() {
		if v := recover(); v != nil {
			var ok bool
			if err, ok = v.(*Error); !ok {
				panic(v)
			}
		}
	}()
	p := &parser{scanner: scanner{src: source, more: more, line: 1}, depth: depth}
	f := &Function{Variadic: true}
	p.openFunction(f)
	p.next()
	p.statements()
	if p.tok.kind != kindEOF {
		p.expected(kindEOF)
	}
	return f, nil
}

func (p *parser) next() {
	p.lastLine = p.line
	if p.ahead.kind != "" {
		p.tok, p.ahead = p.ahead, token{}
		return
	}
	p.tok = p.scan()
}

// lookAhead returns the kind of the token after the current one.
func (p *parser) lookAhead() string {
	p.ahead = p.scan()
	return p.ahead.kind
}

func (p *parser) fail(message string) { p.failNear(message, p.tok.text) }

func (p *parser) expected(kind string) { p.fail("'" + kind + "' expected") }

// accept consumes the current token if it is of the given kind.
func (p *parser) accept(kind string) bool {
	if p.tok.kind != kind {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(kind string) {
	if !p.accept(kind) {
		p.expected(kind)
	}
}

// expectClosing consumes the token that closes a construct which began on the given line.
func (p *parser) expectClosing(kind, opening string, line int) {
	if p.tok.kind != kind && line != p.line {
		p.fail(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", kind, opening, line))
	}
	p.expect(kind)
}

func (p *parser) name() string {
	text := p.tok.text
	p.expect(kindName)
	return text
}

func (p *parser) descend() {
	if p.depth++; p.depth > MaxDepth {
		panic(&Error{p.line, "chunk has too many syntax levels"})
	}
}

// Tokens counts the tokens of source, up to its first lexical error.
func Tokens(source string) (n int) {
	defer func() {
		if v := recover(); v != nil {
			if _, ok := v.(*Error); !ok {
				panic(v)
			}
		}
	}()
	for s := (scanner{src: source, line: 1}); s.scan().kind != kindEOF; {
		n++
	}
	return n
}
