package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// del implements JSON.DEL key [path]. Reply: the number of deleted values. If it deletes the root,
// or leaves the root empty, it deletes the key too.
func del(c *call.WriteCall) {
	if !atMost(&c.ReadCall, 3) {
		return
	}
	d, p, ok := open(c, 2)
	if !ok {
		return
	}
	if d == nil {
		c.Int(0)
		return
	}
	var e editor
	root, deleted := e.update(d.root, p.Path, jsonpath.Outermost, 0, func(jsonpath.Match) jsondoc.Value { return jsondoc.Value{} })
	switch {
	case !e.succeeded(c):
		return
	case deleted == 0:
	case root.At(0).Exists():
		store(c, c.Args[1], d, root, "json.del")
	default:
		c.Remove(c.Args[1])
		c.Changed(moduleEvents, "json.del", c.Args[1])
	}
	c.Int(int64(deleted))
}

// clearValues implements JSON.CLEAR key [path], which empties arrays and objects, and sets numbers
// to 0. Reply: the number of values that have changed.
func clearValues(c *call.WriteCall) {
	if !atMost(&c.ReadCall, 3) {
		return
	}
	d, p, ok := open(c, 2)
	if !ok || d == nil && failed(&c.ReadCall, errNoKey) {
		return
	}
	var e editor
	var cleared int64
	root, _ := e.update(d.root, p.Path, jsonpath.Outermost, 0, func(m jsonpath.Match) jsondoc.Value {
		switch v := m.Value; {
		case v.At(0).Exists():
			cleared++
			return jsondoc.Empty(v.Kind())
		case v.Float() != 0:
			cleared++
			return jsondoc.NewInt(0)
		}
		return m.Value
	})
	if !e.succeeded(c) {
		return
	}
	if cleared > 0 {
		store(c, c.Args[1], d, root, "json.clear")
	}
	c.Int(cleared)
}
