package luavm

// Lua 5.1 cannot yield across a native function or a metamethod. So a suspended coroutine has
// nothing on the Go stack, and needs no goroutine: yielding returns from execute.

// Status is the state of a coroutine, by the name that coroutine.status returns.
type Status string

// The states of a coroutine.
const (
	Suspended Status = "suspended"
	Running   Status = "running"
	Normal    Status = "normal" // it has resumed another coroutine
	Dead      Status = "dead"
)

// Coroutine is a Lua thread other than the main one.
type Coroutine struct {
	parked thread
	status Status
	id     uint32
}

// NewCoroutine returns a suspended coroutine that will run the closure f.
func (s *State) NewCoroutine(f *Function) *Coroutine {
	s.Spend(errorSteps)
	s.Allocate(coroutineBytes)
	s.KeepGarbage() // Resume keeps the stack of its caller.
	c := &Coroutine{parked: newThread(), status: Suspended, id: s.NewID()}
	c.parked.stack[0], c.parked.top = f.Value(), 1
	return c
}

// Status returns the state of the coroutine.
func (c *Coroutine) Status() Status { return c.status }

// Running returns the running coroutine, or nil in the main thread.
func (s *State) Running() *Coroutine { return s.running }

// Resume runs a coroutine with the top nargs values of the stack. It replaces them with the values
// that the coroutine yields or returns, or removes them and returns an error.
func (s *State) Resume(c *Coroutine, nargs int) (results int, err *Error) {
	s.top -= nargs
	if c.status != Suspended {
		return 0, &Error{Value: String("cannot resume " + string(c.status) + " coroutine")}
	}
	if s.nesting >= maxNesting {
		return 0, &Error{Value: String("C stack overflow")}
	}
	s.Spend(int64(4 + nargs/valuesPerStep))
	s.Modify(c.id)
	caller, outer, nesting, handling := s.thread, s.running, s.nesting, s.handling
	if outer != nil {
		outer.status = Normal
	}
	s.thread, s.running, c.status = c.parked, c, Running
	s.nesting++
	s.entry, s.handling = s.nesting, 0

	err = Try(func() { s.proceed(caller.stack[caller.top : caller.top+nargs]) })

	var values []Value
	if c.status = Dead; s.yielding {
		c.status, values = Suspended, s.stack[s.base:s.top]
	} else if err == nil {
		values = s.stack[:s.top]
	}
	c.parked, s.thread, s.running = s.thread, caller, outer
	s.yielding, s.nesting, s.handling = false, nesting, handling
	if outer != nil {
		outer.status = Running
	}
	if err != nil && err.Abort != nil {
		panic(err)
	}
	if s.Top()+len(values) >= MaxNativeValues {
		s.Errorf("too many results to resume")
	}
	s.pushAll(values)
	return len(values), err
}

// proceed starts the running coroutine, or returns from the call in which it has yielded.
func (s *State) proceed(args []Value) {
	s.pushAll(args)
	if len(s.frames) == 0 {
		s.enter(0, AllResults)
	} else {
		s.leave(s.top-len(args), len(args))
	}
	s.execute(0)
}

func (s *State) pushAll(values []Value) {
	s.Spend(int64(len(values)) / valuesPerStep)
	s.need(s.top + len(values))
	s.top += copy(s.stack[s.top:], values)
}

// Yield is the native function that suspends the running coroutine.
func Yield(s *State) int {
	if s.nesting > s.entry {
		s.fail("attempt to yield across metamethod/C-call boundary")
	}
	s.yielding = true
	return 0
}
