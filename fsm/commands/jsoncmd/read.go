package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// This file has the code that JSON reads such as JSON.TYPE and JSON.ARRLEN share. For a JSONPath,
// such as $.a, the reply has one element for each match. For a legacy path, such as .a, it is one
// value or an error. All matches are measured first, so that a command that exceeds its budget of
// work or the reply limit fails before it has written part of a reply.

// replySlack bounds overlapping matches, with which a short path can select a document many times.
const replySlack = 64 << 20

// replyLimit returns how many bytes of text a command may return from a document.
func replyLimit(root jsondoc.Value) int64 { return replySlack + 2*int64(root.Size()) }

// find returns the matches of p, of which a legacy path has at most one.
func (p path) find(root jsondoc.Value, b *jsonpath.Budget) ([]jsondoc.Value, error) {
	found, err := p.AppendValues(nil, root, b)
	if p.Legacy() && len(found) > 1 {
		found = found[:1]
	}
	return found, err
}

// An inspection is a read that reports something about each match of a path.
type inspection struct {
	kind jsondoc.Kind
	// measure charges for a match before anything is written. Its result is the default reply.
	measure func(jsondoc.Value, *jsonpath.Budget) int
	// reply, if set, writes the reply for a match. measure must then return its approximate size.
	reply func(*call.ReadCall, jsondoc.Value)
	// noKey writes the reply for a missing key.
	noKey func(c *call.ReadCall, legacy bool)
	// optional means that a legacy path without matches yields null instead of an error.
	optional bool
	// wrapped means that RESP3 has one more array around the reply.
	wrapped bool
}

func nullIfLegacy(c *call.ReadCall, legacy bool) {
	if legacy {
		c.Null()
	} else {
		failed(c, errNoKey)
	}
}

func alwaysNull(c *call.ReadCall, _ bool) { c.Null() }

// run inspects the document whose key is argument i. The path follows it.
func (in inspection) run(c *call.ReadCall, i int) {
	p, ok := pathArg(c, i+1)
	if !ok {
		return
	}
	d, ok := call.FindObject[*document](c, c.Args[i], objectType)
	if !ok {
		return
	}
	b := jsonpath.Budget{Memory: c}
	found, results := in.collect(p, d.Root(), &b)
	if c.AddWork(b.Spent()); failed(c, b.Err()) {
		return
	}
	if in.wrapped && c.Proto == 3 {
		c.Array(1)
	}
	switch {
	case d == nil:
		in.noKey(c, p.Legacy())
	case !p.Legacy():
		c.Array(len(found))
	case len(found) == 0 && in.optional:
		c.Null()
	case len(found) == 0:
		failed(c, missingPath(p.text))
	case !hasKind(found[0], in.kind):
		wrongKind(c, in.kind, found[0].Kind())
		return
	}
	for i, v := range found {
		switch {
		case !hasKind(v, in.kind):
			c.Null()
		case in.reply != nil:
			in.reply(c, v)
		default:
			c.Int(int64(results[i]))
		}
	}
}

// collect finds and measures the matches. It leaves any error in b.
func (in inspection) collect(p path, root jsondoc.Value, b *jsonpath.Budget) ([]jsondoc.Value, []int) {
	found, _ := p.find(root, b)
	results, total := make([]int, len(found)), int64(0)
	for i := 0; i < len(found) && b.Err() == nil; i++ {
		if hasKind(found[i], in.kind) {
			results[i] = in.measure(found[i], b)
		}
		if total += int64(results[i]); in.reply != nil && total > replyLimit(root) {
			b.Fail(errReplySize)
		}
	}
	return found, results
}
