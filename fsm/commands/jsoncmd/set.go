package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// An assignment writes a value to the matches of a path, or creates the member that the path names.
type assignment struct {
	value         jsondoc.Value
	nx, xx, merge bool
}

// set implements JSON.SET key path value [NX | XX] [FPHA type]. Reply: OK, or null if a condition is
// not met or the path's parent is missing.
func set(c *call.WriteCall) {
	var a assignment
	var format *floatFormat
	for i := 4; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case call.IsWord(arg, "NX") && !a.xx:
			a.nx = true
		case call.IsWord(arg, "XX") && !a.nx:
			a.xx = true
		case call.IsWord(arg, "FPHA") && i+1 < len(c.Args) && formatNamed(c.Args[i+1]) != nil:
			i++
			format = formatNamed(c.Args[i])
		case refusesFormat(&c.ReadCall, i):
			return
		default:
			c.Error(call.ErrSyntax)
			return
		}
	}
	a.run(c, format, "json.set")
}

func (a assignment) run(c *call.WriteCall, format *floatFormat, event string) {
	d, p, ok := open(c, 2)
	if !ok {
		return
	}
	if a.value, ok = valueArg(&c.ReadCall, 3); !ok {
		return
	}
	var e editor
	if format != nil {
		a.value = format.roundArrays(a.value, &e.Budget)
	}
	switch root := a.apply(&e, d.Root(), p); {
	case !e.succeeded(c):
	case !root.Exists():
		c.Null()
	default:
		store(c, c.Args[1], d, root, event)
		c.OK()
	}
}

// apply returns the new document, or the zero Value if nothing was written.
func (a assignment) apply(e *editor, root jsondoc.Value, p path) (none jsondoc.Value) {
	switch {
	case root.Exists():
	case a.xx:
		return none
	case p.IsRoot():
		return a.value
	default:
		e.Fail(errNotRoot)
		return none
	}
	if a.nx {
		if found, _ := p.find(root, &e.Budget); len(found) > 0 {
			return none
		}
		return a.create(e, root, p)
	}
	deepest, overlap := 0, jsonpath.Outermost
	if a.merge {
		overlap = jsonpath.Every
	}
	changed, matches := e.update(root, p.Path, overlap, a.value.Size(), func(m jsonpath.Match) jsondoc.Value {
		if deepest = max(deepest, m.Depth); a.merge {
			return e.patch(m.Value, a.value)
		}
		return a.value
	})
	switch {
	case matches > 0:
		e.checkDepth(a.value, deepest)
		return changed
	case a.xx:
		return none
	}
	return a.create(e, root, p)
}

// create adds the member for a path that has no match.
func (a assignment) create(e *editor, root jsondoc.Value, p path) (none jsondoc.Value) {
	if !p.Definite() {
		e.Fail(errStaticPath)
		return none
	}
	parent, key := p.Parent()
	created := false
	root, _ = e.update(root, parent, jsonpath.Outermost, 0, func(m jsonpath.Match) jsondoc.Value {
		switch kind := m.Value.Kind(); {
		case kind == jsondoc.Array && key == "":
			e.Fail(errIndex)
		case kind == jsondoc.Object && key != "" && e.Search(m.Value, key):
			e.checkDepth(a.value, m.Depth+1)
			created = true
			return m.Value.Append(jsondoc.Member{Key: key, Value: a.value})
		}
		return m.Value
	})
	if !created {
		return none
	}
	return root
}

// mset implements JSON.MSET key path value [key path value ...]. Each assignment sees the result of
// the earlier ones. If one of them fails, nothing changes.
func mset(c *call.WriteCall) {
	if len(c.Args)%3 != 1 {
		c.Error(call.ErrArity("json.mset"))
		return
	}
	var e editor
	staged := map[string]jsondoc.Value{}
	for i := 1; i < len(c.Args) && e.Err() == nil; i += 3 {
		if !stage(c, &e, i, staged) {
			c.AddWork(e.Spent())
			return
		}
	}
	if !e.succeeded(c) {
		return
	}
	for i := 1; i < len(c.Args); i += 3 {
		key := c.Args[i]
		d, _ := call.ModifyObject[*document](c, key, objectType)
		store(c, key, d, staged[string(key)], "json.mset")
	}
	c.OK()
}

// stage applies the assignment that starts at argument i. If it returns false, it has replied.
func stage(c *call.WriteCall, e *editor, i int, staged map[string]jsondoc.Value) bool {
	root, ok := staged[string(c.Args[i])]
	if !ok {
		d, ok := call.ModifyObject[*document](c, c.Args[i], objectType)
		if !ok {
			return false
		}
		root = d.Root()
	}
	p, ok := pathArg(&c.ReadCall, i+1)
	if !ok {
		return false
	}
	value, ok := valueArg(&c.ReadCall, i+2)
	if !ok {
		return false
	}
	if root = (assignment{value: value}).apply(e, root, p); !root.Exists() {
		e.Fail(missingPath(p.text))
	}
	staged[string(c.Args[i])] = root
	return true
}

// splitMset replicates JSON.MSET as one command for each assignment.
func splitMset(e call.Effect, args [][]byte) {
	for i := 1; i+2 < len(args); i += 3 {
		e.Send(args[0], args[i], args[i+1], args[i+2])
	}
}
