package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file has the code that JSON writes share. A write computes a new document from the immutable
// old one, and stores it only if all matches of its path succeed, so a failure needs no undoing.
// Work is charged in steps to a budget, which ends an expensive command at the same point on every
// replica. A legacy path is one without the leading $, and has a single result.

// moduleEvents is the class of the keyspace events that Redis modules raise.
const moduleEvents = 'd'

// copiedBytesPerStep is the price of writing a value to more than one match.
const copiedBytesPerStep = 8

// An editor computes new documents within the limits. Its Budget records the first error.
type editor struct{ jsonpath.Budget }

// update is Path.Update with the limit on a document's size. adds is how many bytes change may write
// to each match. It also returns the number of matches.
func (e *editor) update(root jsondoc.Value, p *jsonpath.Path, overlap jsonpath.Overlap, adds int, change func(jsonpath.Match) jsondoc.Value) (jsondoc.Value, int) {
	matches := 0
	root, _ = p.Update(root, &e.Budget, overlap, func(m jsonpath.Match) jsondoc.Value {
		if matches++; matches > 1 && !e.Spend(int64(adds/copiedBytesPerStep)) {
			return m.Value
		}
		return change(m)
	})
	if root.Size() > jsondoc.MaxSize {
		e.Fail(jsondoc.ErrSize)
	}
	return root, matches
}

// checkDepth fails if v cannot be placed inside the given number of containers.
func (e *editor) checkDepth(v jsondoc.Value, around int) {
	if around > 0 && around+v.Size()/2 > jsondoc.MaxDepth && around+v.Depth() > jsondoc.MaxDepth {
		e.Fail(jsondoc.ErrDepth)
	}
}

// succeeded reports the work done, and replies with the error if there is one.
func (e *editor) succeeded(c *call.WriteCall) bool {
	c.AddWork(e.Spent())
	return !failed(&c.ReadCall, e.Err())
}

// open parses the path in argument i, and looks up the command's key, which may be missing.
func open(c *call.WriteCall, i int) (d *document, p path, ok bool) {
	if p, ok = pathArg(&c.ReadCall, i); ok {
		d, ok = call.ModifyObject[*document](c, c.Args[1], objectType)
	}
	return d, p, ok
}

// store makes root the content of key, whose document is d or nil. It keeps the expiry.
func store(c *call.WriteCall, key []byte, d *document, root jsondoc.Value, event string) {
	if d == nil {
		c.Put(key, keyspace.NewObjectValue(&document{root}))
	} else {
		d.root = root
	}
	c.Changed(moduleEvents, event, key)
}

// An operation is a write that changes each match of one kind, and has a result for it.
type operation struct {
	event string
	kind  jsondoc.Kind
	adds  int // See editor.update.
}

// A changeFunc returns the new value of a match and its result, or zero Values to leave it alone.
type changeFunc func(e *editor, m jsonpath.Match) (changed, result jsondoc.Value)

// results holds the result of each match, or only that of the last suitable one for a legacy path.
type results struct {
	values []jsondoc.Value
	legacy bool
}

// apply runs the operation with the path in argument i. If it returns false, it has replied.
func (op operation) apply(c *call.WriteCall, i int, change changeFunc) (r results, ok bool) {
	d, p, ok := open(c, i)
	if !ok || d == nil && failed(&c.ReadCall, errNoKey) {
		return r, false
	}
	var e editor
	last, other, modified := -1, jsondoc.Null, false
	root, matches := e.update(d.root, p.Path, jsonpath.Every, op.adds, func(m jsonpath.Match) (v jsondoc.Value) {
		for len(r.values) <= m.Index {
			r.values = append(r.values, jsondoc.Value{})
		}
		if !hasKind(m.Value, op.kind) {
			other = m.Value.Kind()
			return m.Value
		}
		last = max(last, m.Index)
		if v, r.values[m.Index] = change(&e, m); !v.Exists() {
			return m.Value
		}
		modified = true
		return v
	})
	switch r.legacy = p.Legacy(); {
	case !e.succeeded(c), r.legacy && matches == 0 && failed(&c.ReadCall, missingPath(p.text)):
		return r, false
	case r.legacy && last < 0:
		wrongKind(&c.ReadCall, op.kind, other)
		return r, false
	case r.legacy:
		r.values = r.values[last : last+1]
	}
	if modified {
		store(c, c.Args[1], d, root, op.event)
	}
	return r, true
}

// run is apply for an operation whose results are integers.
func (op operation) run(c *call.WriteCall, i int, change changeFunc) {
	if r, ok := op.apply(c, i, change); ok {
		r.reply(&c.ReadCall, replyTree)
	}
}

func (r results) reply(c *call.ReadCall, write func(*call.ReadCall, jsondoc.Value)) {
	if !r.legacy {
		c.Array(len(r.values))
	}
	for _, v := range r.values {
		if v.Exists() {
			write(c, v)
		} else {
			c.Null()
		}
	}
}

func replyText(c *call.ReadCall, v jsondoc.Value) { replyCompact(c, false, v) }
