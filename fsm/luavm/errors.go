package luavm

import (
	"errors"
	"fmt"
)

// Reasons for which a run is aborted. The texts are part of the error reply.
var (
	ErrSteps   = errors.New("script ran for more steps than a script may take")
	ErrMemory  = errors.New("script allocated more memory than a script may take")
	ErrStopped = errors.New("script was stopped")
)

// Error is a Lua error. It travels as a Go panic to the nearest ProtectedCall, Resume or Try.
type Error struct {
	// Value is what the script has raised.
	Value Value
	// Abort, if set, is the reason why the run must end. Scripts cannot catch such an error.
	Abort error
	// Where is the position of the script when the run was aborted, if it had one.
	Where Position

	final bool // error handlers are not called for it
}

var (
	errHandler    = &Error{Value: String("error in error handling"), final: true}
	errLongString = &Error{Abort: ErrMemory}
)

// Raise raises v as a Lua error.
func (s *State) Raise(v Value) {
	s.fuel -= errorSteps
	panic(&Error{Value: v})
}

// Errorf raises an error from a native function. The message starts with its caller's position.
func (s *State) Errorf(format string, args ...any) {
	s.Raise(s.NewString(s.Where(1) + fmt.Sprintf(format, args...)))
}

// fail raises an error of the interpreter. The message starts with the position of the running
// function, unless that is native.
func (s *State) fail(message string) { s.Raise(s.NewString(s.Where(0) + message)) }

// Abort ends the run with an error that the script cannot catch.
func (s *State) Abort(reason error) {
	where, _ := s.Position(0)
	for level := 1; where.Native; level++ {
		where, _ = s.Position(level)
	}
	panic(&Error{Abort: reason, Where: where})
}

// Try calls f and returns the Lua error that it raises, or nil. After an error the calls that were
// in progress are still on the stack, so that the caller can inspect them.
func Try(f func()) (err *Error) {
	defer func() {
		if v := recover(); v != nil {
			var ok bool
			if err, ok = v.(*Error); !ok {
				panic(v)
			}
		}
	}()
	f()
	return nil
}

// ProtectedCall is like Call with AllResults, but returns an error instead of raising it. After an
// error, the function and its arguments have been removed from the stack.
//
// handler, if set, runs before the stack is unwound, and its result replaces the error value. It is
// not called if the run is aborted. Native functions must raise such an error again.
func (s *State) ProtectedCall(nargs int, handler func(Value) Value) *Error {
	at, base, depth, nesting := s.top-nargs-1, s.base, len(s.frames), s.nesting
	s.fuel -= 2
	protected := s.protected
	if handler == nil || depth == 0 { // The handler of xpcall hides a Lua function from collections.
		s.protected++
	}
	err := Try(func() { s.Call(nargs, AllResults) })
	if s.protected = protected; err == nil {
		return nil
	}
	if handler != nil {
		err = s.handle(err, handler)
	}
	s.closeUpvalues(int32(at))
	s.top, s.base, s.frames, s.nesting = at, base, s.frames[:depth], nesting
	return err
}

// handle passes an error to a handler. An error in the handler is passed to it in turn, until the
// limit on nesting is reached.
func (s *State) handle(err *Error, handler func(Value) Value) *Error {
	s.handling++
	for err.Abort == nil && !err.final {
		if n := len(s.frames); n > 0 && s.frames[n-1].function.proto != nil {
			f := &s.frames[n-1]
			s.top = max(s.top, int(f.base)+f.function.proto.registers)
		}
		raised := err.Value
		if again := Try(func() { raised = handler(raised) }); again != nil {
			err = again
		} else {
			err = &Error{Value: raised, final: true}
		}
	}
	s.handling--
	return err
}

// LuaHandler returns an error handler for ProtectedCall that calls the Lua value f.
func (s *State) LuaHandler(f Value) func(Value) Value {
	return func(raised Value) Value {
		if f.Function() == nil {
			panic(errHandler)
		}
		return s.Call1(f, raised)
	}
}
