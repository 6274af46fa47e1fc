package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
)

// This file writes JSON values as replies, either compact or with the INDENT, NEWLINE and SPACE
// options of JSON.GET.
//
// Text is measured first, and then written straight into the reply. Printing to a buffer would take
// one pass, but would allocate for a reply that turns out to be too large.

// compactSize returns the length of the text that replyCompact writes.
func compactSize(array bool, values []jsondoc.Value) (size int64) {
	if array {
		size = int64(max(len(values), 1)) + 1
	}
	for _, v := range values {
		size += int64(v.Size())
	}
	return size
}

// replyCompact replies with the text of one value, or of an array of values.
func replyCompact(c *call.ReadCall, array bool, values ...jsondoc.Value) {
	c.BulkFrom(int(compactSize(array, values)), func(dst []byte) []byte {
		if !array {
			return values[0].AppendText(dst)
		}
		dst = append(dst, '[')
		for i, v := range values {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = v.AppendText(dst)
		}
		return append(dst, ']')
	})
}

// A selection is what JSON.GET returns.
type selection struct {
	results []result
	arrays  bool // Each result is an array, not a single value.
}

type result struct {
	key    jsondoc.Key // The path, if the command has several.
	values []jsondoc.Value
}

type layout struct{ indent, newline, space string }

func (s selection) reply(c *call.ReadCall, l layout, limit int64) {
	if r := s.results[0]; r.key == "" && l == (layout{}) && compactSize(s.arrays, r.values) <= limit {
		replyCompact(c, s.arrays, r.values...)
		return
	}
	dry := printer{layout: l, limit: limit}
	if dry.selection(s); dry.size > limit {
		c.AddWork(limit / 8)
		failed(c, errReplySize)
		return
	}
	c.BulkFrom(int(dry.size), func(dst []byte) []byte {
		p := printer{layout: l, limit: limit, out: dst}
		p.selection(s)
		return p.out
	})
}

// A printer inserts white space into compact text.
type printer struct {
	layout
	out         []byte // Nil if the printer only measures.
	size, limit int64
	depth       int
	opened      bool // The last token was an opening bracket.
}

func (p *printer) selection(s selection) {
	object := s.results[0].key != ""
	p.textIf(object, "{")
	for i, r := range s.results {
		p.textIf(i > 0, ",")
		p.textIf(object, string(r.key)+":")
		p.textIf(s.arrays, "[")
		for j, v := range r.values {
			p.textIf(j > 0, ",")
			for piece := range v.Pieces() {
				if p.text(piece); p.size > p.limit {
					return
				}
			}
		}
		p.textIf(s.arrays, "]")
	}
	p.textIf(object, "}")
}

func (p *printer) textIf(condition bool, s string) {
	if condition {
		p.text(s)
	}
}

func (p *printer) text(s string) {
	if p.layout == (layout{}) {
		p.write(s)
		return
	}
	for token := range jsondoc.Tokens(s) {
		closing := token == "]" || token == "}"
		if closing {
			p.depth--
		}
		if closing != p.opened { // An empty container stays on one line.
			p.breakLine()
		}
		p.write(token)
		switch p.opened = token == "[" || token == "{"; {
		case p.opened:
			p.depth++
		case token == ",":
			p.breakLine()
		case token == ":":
			p.write(p.space)
		}
	}
}

func (p *printer) breakLine() {
	p.write(p.newline)
	for i := 0; i < p.depth && p.indent != ""; i++ {
		p.write(p.indent)
	}
}

func (p *printer) write(s string) {
	if p.size += int64(len(s)); p.out != nil {
		p.out = append(p.out, s...)
	}
}
