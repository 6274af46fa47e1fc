package luavm

// This file implements Lua's calls and returns. The caller pushes a function and its arguments onto
// the value stack, and the results replace them. A closure is compiled Lua code, and gets a frame
// that the interpreter loop runs. A native function is written in Go, and runs at once. Spend, fuel
// and Allocate charge the script's budgets of steps and memory (budget.go).

// AllResults is the number of results to request if the caller accepts any number.
const AllResults = -1

// Limits on calls, as in Redis. Error handlers may exceed them a little.
const (
	maxFrames      = 19_999 // in one thread
	maxNesting     = 200    // calls through native functions, metamethods and coroutines
	handlerFrames  = 200
	handlerNesting = 25
)

// Call calls the function that lies below the top nargs values of the stack. It replaces the
// function and its arguments with the given number of results.
func (s *State) Call(nargs, want int) {
	if s.nesting++; s.nesting >= maxNesting {
		s.checkNesting()
	}
	depth := len(s.frames)
	if s.enter(s.top-nargs-1, want) {
		s.execute(depth)
	}
	s.nesting--
}

// Call1 calls f and returns its first result.
func (s *State) Call1(f Value, args ...Value) Value {
	s.need(s.top + 1 + len(args))
	s.stack[s.top] = f
	for i, arg := range args {
		s.stack[s.top+1+i] = arg
	}
	s.top += 1 + len(args)
	s.Call(len(args), 1)
	return s.Pop()
}

func (s *State) checkNesting() {
	if s.nesting == maxNesting {
		s.fail("C stack overflow")
	}
	if s.nesting >= maxNesting+handlerNesting {
		panic(errHandler)
	}
}

// enter begins a call of the value at the given position, with the arguments between it and the
// top. It reports true if that is a closure, which the caller must then execute. A native function
// has returned or yielded when enter returns.
func (s *State) enter(at, want int) (closure bool) {
	f := s.stack[at].Function()
	if f == nil {
		f = s.callHandler(at)
	}
	if len(s.frames) >= s.depth {
		s.growFrames()
	}
	if f.native == nil {
		s.enterClosure(f, at, want)
		return true
	}
	s.Spend(2)
	s.pushFrame(f, at, at+1, want)
	callerBase := s.base
	s.base = at + 1
	n := f.native(s)
	if !s.yielding {
		s.base = callerBase
		s.leave(s.top-n, n)
	}
	return false
}

// callHandler inserts the __call metamethod before a value that is not a function.
func (s *State) callHandler(at int) *Function {
	v := s.stack[at]
	f := s.Metafield(v, eventCall).Function()
	if f == nil {
		s.typeError("call", v, s.registerAt(at))
	}
	s.Insert(at-s.base+1, f.Value())
	return f
}

func (s *State) growFrames() {
	switch n := len(s.frames); {
	case n >= maxFrames+handlerFrames:
		panic(errHandler)
	case n >= maxFrames && s.handling == 0:
		s.fail("stack overflow")
	case n < maxFrames:
		depth := min(2*s.depth, maxFrames)
		s.Allocate(int64(depth-s.depth) * frameBytes)
		s.depth = depth
	}
}

func (s *State) enterClosure(f *Function, at, want int) {
	p, base, varargs := f.proto, at+1, 0
	nargs := s.top - base
	if p.variadic {
		varargs = max(nargs-p.params, 0)
		base = s.top
	}
	s.need(base + p.registers)
	if p.variadic {
		copy(s.stack[base:], s.stack[at+1:at+1+nargs-varargs])
	}
	for i := nargs; i < p.params; i++ {
		s.stack[base+i] = Value{}
	}
	if p.argTable {
		s.stack[base+p.params] = s.argTable(s.stack[base-varargs : base]).Value()
	}
	s.pushFrame(f, at, base, want).varargs = int32(varargs)
}

// pushFrame sets the fields in place, which is faster than copying a frame.
func (t *thread) pushFrame(function *Function, at, base, want int) *frame {
	t.frames = append(t.frames, frame{})
	f := &t.frames[len(t.frames)-1]
	f.function, f.at, f.base, f.want = function, int32(at), int32(base), int32(want)
	return f
}

// argTable returns the table in which Lua 5.0 passed extra arguments.
func (s *State) argTable(values []Value) *Table {
	t := s.NewTable(len(values), 1)
	copy(t.array, values)
	t.SetField("n", Int(len(values)))
	return t
}

// leave ends the running function, whose n results start at the given position.
func (s *State) leave(from, n int) {
	f := &s.frames[len(s.frames)-1]
	at, want := int(f.at), int(f.want)
	s.frames = s.frames[:len(s.frames)-1]
	if want == AllResults {
		want = n
		s.fuel -= int64(n) / valuesPerStep
	}
	s.need(at + want)
	for i := range want {
		if i < n {
			s.stack[at+i] = s.stack[from+i]
		} else {
			s.stack[at+i] = Value{}
		}
	}
	s.top = at + want
}

// replaceCaller turns the call of a closure that has just been entered into a tail call.
func (s *State) replaceCaller() {
	callee, caller := s.frames[len(s.frames)-1], &s.frames[len(s.frames)-2]
	s.closeUpvalues(caller.base)
	end := int(callee.base) + callee.function.proto.params + 1 // includes the arg table
	s.fuel -= int64(end-int(callee.at)) / valuesPerStep
	copy(s.stack[caller.at:], s.stack[callee.at:end])
	callee.base -= callee.at - caller.at
	callee.at, callee.want, callee.tails = caller.at, caller.want, min(caller.tails+1, maxTails)
	*caller = callee
	s.frames = s.frames[:len(s.frames)-1]
}

// maxTails keeps the count of tail calls from overflowing.
const maxTails = 1 << 30
