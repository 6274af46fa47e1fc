package luavm

import "slices"

// Native is a function written in Go. It finds its arguments with Arg, pushes its results, and
// returns their number. It must charge for any work that grows with its input.
type Native func(s *State) int

// Function is a closure or a native function.
type Function struct {
	proto    *Proto
	upvalues []*upvalue
	native   Native
	id       uint32
	iterator iterator
	mark     uint8 // see collect.go
}

// iterator marks the native functions that a generic for loop executes without a call.
type iterator uint8

const (
	notIterator iterator = iota
	pairsIterator
	ipairsIterator
)

// upvalue is a local variable that closures share. It lives in the stack until its scope ends.
type upvalue struct {
	value    *Value
	closed   Value
	position int32
	id       uint32
}

// NewNative returns a Lua function that calls f.
func (s *State) NewNative(f Native) *Function {
	s.AllocateValue(functionBytes)
	return &Function{native: f, id: s.NewID()}
}

// NewChunk returns the function that runs a compiled chunk.
func (s *State) NewChunk(p *Proto) *Function {
	s.AllocateValue(functionBytes)
	return &Function{proto: p, id: s.NewID()}
}

// IsNative reports whether f is written in Go.
func (f *Function) IsNative() bool { return f.native != nil }

// NewNext returns Lua's next function.
func (s *State) NewNext() *Function {
	f := s.NewNative(func(s *State) int {
		key, value := s.CheckTable(1).After(s.Arg(2))
		if s.Push(key); key.IsNil() {
			return 1
		}
		s.Push(value)
		return 2
	})
	f.iterator = pairsIterator
	return f
}

// NewIpairsIterator returns the function that ipairs returns.
func (s *State) NewIpairsIterator() *Function {
	f := s.NewNative(func(s *State) int {
		i := int(int32(s.CheckInt(2) + 1))
		value := s.CheckTable(1).GetInt(i)
		if value.IsNil() {
			return 0
		}
		s.Push(Int(i))
		s.Push(value)
		return 2
	})
	f.iterator = ipairsIterator
	return f
}

// newClosure instantiates a function that is defined in the function of the given frame.
func (s *State) newClosure(p *Proto, parent *frame) *Function {
	s.Spend(int64(2 + len(p.captures)))
	s.AllocateValue(int64(functionBytes + 8*len(p.captures)))
	f := &Function{proto: p, upvalues: make([]*upvalue, len(p.captures)), id: s.NewID()}
	for i, c := range p.captures {
		if c.Local {
			f.upvalues[i] = s.capture(parent.base + int32(c.Index))
		} else {
			f.upvalues[i] = parent.function.upvalues[c.Index]
		}
	}
	return f
}

// capture returns the upvalue for a stack position of the running function.
func (s *State) capture(position int32) *upvalue {
	i := len(s.open)
	for ; i > 0 && s.open[i-1].position >= position; i-- {
		if s.open[i-1].position == position {
			return s.open[i-1]
		}
	}
	s.AllocateValue(upvalueBytes)
	u := &upvalue{value: &s.stack[position], position: position, id: s.NewID()}
	s.open = slices.Insert(s.open, i, u)
	return u
}

// closeUpvalues moves the variables from the given position on out of the stack.
func (t *thread) closeUpvalues(from int32) {
	for n := len(t.open); n > 0 && t.open[n-1].position >= from; n-- {
		u := t.open[n-1]
		u.closed, u.value = *u.value, &u.closed
		t.open[n-1], t.open = nil, t.open[:n-1]
	}
}
