package jsoncmd

import (
	"iter"
	"strconv"

	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/keyspace"
)

// A rebuild is a series of commands that recreates a JSON document. "quorate restore" uses it for
// documents that are too large for RESTORE, and may repeat a command after a failover.
//
// Each command of a rebuild may run twice. Members are therefore added with JSON.MSET, and each
// JSON.ARRAPPEND is followed by a JSON.ARRTRIM. JSON.MERGE would need fewer arguments, but drops nulls.
// A string is always sent whole, because no command undoes a repeated JSON.STRAPPEND.

const (
	rebuildBytes    = 512 << 10
	rebuildMembers  = 64 // Few enough for the step budget at any depth.
	rebuildElements = 16 << 10
)

type rebuilder struct {
	key   []byte
	yield func([][]byte) bool
}

func rebuild(key []byte, o keyspace.Object) iter.Seq[[][]byte] {
	root := o.(*document).root
	return func(yield func([][]byte) bool) {
		text, whole := outline(root)
		if r := (rebuilder{key, yield}); r.send("JSON.SET", "$", text) && !whole {
			r.fill("$", root)
		}
	}
}

// outline returns the text of v, or that of an empty container if v must be filled separately.
func outline(v jsondoc.Value) (text []byte, whole bool) {
	if v.IsContainer() && v.Size() > rebuildBytes {
		return jsondoc.Empty(v.Kind()).AppendText(nil), false
	}
	return v.AppendText(nil), true
}

func (r rebuilder) send(name, path string, args ...[]byte) bool {
	return r.yield(append([][]byte{[]byte(name), r.key, []byte(path)}, args...))
}

// fill adds the children of v to the empty container at path.
func (r rebuilder) fill(path string, v jsondoc.Value) bool {
	var batch [][]byte
	size, last := 0, v.Len()-1
	for at, m := range v.Members(0) {
		text, whole := outline(m.Value)
		most := rebuildElements
		if m.Key != "" {
			child := childPath(path, at, m)
			batch, size, most = append(batch, r.key, []byte(child)), size+len(r.key)+len(child), 3*rebuildMembers
		}
		batch, size = append(batch, text), size+len(text)
		if whole && at < last && size < rebuildBytes && len(batch) < most {
			continue
		}
		if !r.flush(path, v.Kind(), at, batch) || !whole && !r.fill(childPath(path, at, m), m.Value) {
			return false
		}
		batch, size = nil, 0
	}
	return true
}

func (r rebuilder) flush(path string, kind jsondoc.Kind, last int, batch [][]byte) bool {
	if kind == jsondoc.Object {
		return r.yield(append([][]byte{[]byte("JSON.MSET")}, batch...))
	}
	return r.send("JSON.ARRAPPEND", path, batch...) && r.send("JSON.ARRTRIM", path, []byte("0"), []byte(strconv.Itoa(last)))
}

func childPath(path string, at int, m jsondoc.Member) string {
	if m.Key == "" {
		return path + "[" + strconv.Itoa(at) + "]"
	}
	return path + "[" + string(m.Key) + "]"
}
