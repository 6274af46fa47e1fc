package luavm

import (
	"slices"
	"strings"
	"unsafe"
)

// This file keeps a script's garbage from counting against Limits.Live. A loop such as s = s .. x
// allocates far more than it ever holds, and must run on a node with little memory.
//
// Go's collector frees the garbage, but its results differ between replicas. The interpreter
// therefore adds up the values that the script can still reach, and refunds the rest. Reference
// counts would need no such walk, but would slow down every instruction, whereas few scripts
// allocate enough to need a collection.
//
// A refund is right only if Go can free the memory too. So a collection copies the strings, each of
// which may be a small part of a large one, and clears the arena and the unused part of the stack.
// It does nothing if Go code may refer to values that the walk would miss.

// KeepGarbage ends the refunds for this run. A native function must call it if it stores a value
// where only Go code can find it, unless it uses Function.Keep.
func (h *heap) KeepGarbage() { h.hidesValues = true }

// Keep stores a value with a native function, which must read it from the returned place.
func (f *Function) Keep(v Value) *Value {
	u := &upvalue{closed: v, id: f.id}
	u.value, f.upvalues = &u.closed, append(f.upvalues, u)
	return u.value
}

// collect refunds the garbage if it can, and schedules the next collection. It must be called
// between two instructions.
func (s *State) collect() {
	// Objects of earlier stages are not walked, so they must not refer to new ones.
	if !s.hidesValues && !s.modified && s.nesting == s.protected && s.handling == 0 {
		s.clearUnusedStack()
		if live := s.walk(false); live < s.collectable/8*7 {
			s.walk(true)
			s.leaveArena()
			s.freed, s.collectable = s.freed+s.collectable-live, live
		}
	}
	s.due, s.collectAt = false, s.held()+max((s.limits.Live-s.held())/2, s.limits.Live/16, 1)
	s.grant()
}

func (t *thread) clearUnusedStack() {
	end := t.top
	for _, f := range t.frames {
		if p := f.function.proto; p != nil {
			end = max(end, int(f.base)+p.registers)
		}
	}
	clear(t.stack[end:])
	clear(t.frames[len(t.frames):cap(t.frames)])
}

// A walker visits the values that a run has created and can still reach.
type walker struct {
	firstID    uint32
	mark       uint8
	copies     bool // It gives each string memory of its own.
	leaveArena bool // It also moves the parts of tables to Go's heap.
	pending    []Value
	bytes      int64
}

// walk returns the size of the reachable values. A string counts once for each reference to it,
// which is what its copies take.
func (s *State) walk(copies bool) int64 {
	s.mark = s.mark%255 + 1 // New objects have the mark 0, and all other live ones the previous mark.
	w := walker{firstID: s.firstID, mark: s.mark, copies: copies, leaveArena: copies && s.tables != &s.noArena.tables}
	for i := range s.Globals.nodes { // The host keeps the script's arguments there.
		if v := &s.Globals.nodes[i].value; !v.IsString() {
			w.visit(v)
		}
	}
	for i := range s.size {
		w.visit(&s.stack[i])
	}
	for _, f := range s.frames {
		w.visit(new(f.function.Value()))
	}
	for len(w.pending) > 0 {
		v := w.pending[len(w.pending)-1]
		if w.pending = w.pending[:len(w.pending)-1]; v.Table() != nil {
			w.table(v.Table())
		} else {
			w.function(v.Function())
		}
	}
	return w.bytes
}

func (w *walker) visit(v *Value) {
	switch t, f := v.Table(), v.Function(); {
	case v.Str() != "":
		if w.bytes += int64(len(v.str())) + stringBytes; w.copies {
			v.ptr = unsafe.Pointer(unsafe.StringData(strings.Clone(v.str())))
		}
	case t != nil && t.id >= w.firstID && t.mark != w.mark:
		t.mark, w.pending = w.mark, append(w.pending, *v)
	case f != nil && f.id >= w.firstID && f.mark != w.mark:
		f.mark, w.pending = w.mark, append(w.pending, *v)
	}
}

func (w *walker) table(t *Table) {
	w.bytes += tableBytes + int64(len(t.array))*valueBytes + int64(len(t.nodes))*nodeBytes
	if w.leaveArena && len(t.array) <= arenaParts {
		t.array = slices.Clip(slices.Clone(t.array))
	}
	if w.leaveArena && len(t.nodes) <= arenaParts {
		t.nodes = slices.Clip(slices.Clone(t.nodes))
	}
	for i := range t.array {
		w.visit(&t.array[i])
	}
	for i := range t.nodes {
		w.visit(&t.nodes[i].key)
		w.visit(&t.nodes[i].value)
	}
	if t.meta != nil {
		meta := t.meta.Value()
		w.visit(&meta)
	}
}

func (w *walker) function(f *Function) {
	w.bytes += functionBytes + int64(len(f.upvalues))*(8+upvalueBytes)
	for _, u := range f.upvalues {
		if u.id >= w.firstID && u.value == &u.closed { // The others are in the stack.
			w.visit(u.value)
		}
	}
}

// leaveArena drops the arena's references to garbage, and makes the rest of the run use Go's heap.
// The last walk must have moved the parts of the live tables.
func (s *State) leaveArena() {
	for i := range s.tables.used {
		if t := &s.tables.buf[i]; t.mark != s.mark {
			*t = Table{}
		}
	}
	clear(s.parts.values.buf[:s.parts.values.used])
	clear(s.parts.nodes.buf[:s.parts.nodes.used])
	s.tables, s.parts = &s.noArena.tables, &s.noArena.parts
}
