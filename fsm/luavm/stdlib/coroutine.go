package stdlib

import "github.com/quorate/quorate/fsm/luavm"

// This file exposes the interpreter's coroutines to scripts as Lua 5.1's coroutine library. resume
// returns an error as false and the error value, whereas a function from wrap raises it in the
// caller. A library function reads its arguments from the Lua stack, pushes its results, and
// returns their number.

func openCoroutine(s *luavm.State) *luavm.Table {
	return newLibrary(s, []Entry{
		{"create", func(s *luavm.State) int { return s.Return(newCoroutine(s).Value()) }},
		{"resume", resume}, {"running", running},
		{"status", func(s *luavm.State) int { return s.Return(luavm.String(string(checkCoroutine(s).Status()))) }},
		{"wrap", wrap}, {"yield", luavm.Yield},
	})
}

func newCoroutine(s *luavm.State) *luavm.Coroutine {
	f := s.Arg(1).Function()
	if f == nil || f.IsNative() {
		s.ArgError(1, "Lua function expected")
	}
	return s.NewCoroutine(f)
}

func checkCoroutine(s *luavm.State) *luavm.Coroutine {
	c := s.Arg(1).Coroutine()
	if c == nil {
		s.ArgError(1, "coroutine expected")
	}
	return c
}

func resume(s *luavm.State) int {
	n, err := s.Resume(checkCoroutine(s), s.Top()-1)
	if err != nil {
		return failure(s, luavm.Bool(false), err)
	}
	s.Insert(2, luavm.Bool(true))
	return n + 1
}

func running(s *luavm.State) int {
	if c := s.Running(); c != nil {
		return s.Return(c.Value())
	}
	return s.Return(luavm.Value{})
}

func wrap(s *luavm.State) int {
	c := newCoroutine(s)
	return s.Return(s.NewNative(func(s *luavm.State) int {
		n, err := s.Resume(c, s.Top())
		if err != nil {
			if text, ok := s.ToText(err.Value); ok {
				s.Errorf("%s", text)
			}
			s.Raise(err.Value)
		}
		return n
	}).Value())
}
