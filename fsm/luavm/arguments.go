package luavm

import "github.com/quorate/quorate/fsm/luavm/number"

// MaxNativeValues is the number of values that Redis lets a native function keep on its stack. It
// limits unpack, among others.
const MaxNativeValues = 8000

// ArgError raises an error about the nth argument of the running native function.
func (s *State) ArgError(n int, message string) {
	called := s.calledAs()
	if called.kind == "" {
		called.name = "?"
	}
	if called.kind == "method" {
		if n--; n == 0 {
			s.Errorf("calling '%s' on bad self (%s)", called.name, message)
		}
	}
	s.Errorf("bad argument #%d to '%s' (%s)", n, called.name, message)
}

func (s *State) argTypeError(n int, want Kind) {
	got := "no value"
	if n <= s.Top() {
		got = s.Arg(n).Kind().String()
	}
	s.ArgError(n, want.String()+" expected, got "+got)
}

// CheckAny returns the nth argument, which must be present.
func (s *State) CheckAny(n int) Value {
	if n > s.Top() {
		s.ArgError(n, "value expected")
	}
	return s.Arg(n)
}

// CheckNumber returns the nth argument, which must be a number or a numeric string.
func (s *State) CheckNumber(n int) float64 {
	f, ok := s.ToNumber(s.Arg(n))
	if !ok {
		s.argTypeError(n, KindNumber)
	}
	return f
}

// CheckInt64 is CheckNumber, truncated to an integer.
func (s *State) CheckInt64(n int) int64 { return number.Int64(s.CheckNumber(n)) }

// CheckInt is CheckInt64, reduced to its low 32 bits as Redis does. Use int64 for arithmetic that
// can leave this range: int has only 32 bits on some replicas.
func (s *State) CheckInt(n int) int { return int(int32(s.CheckInt64(n))) }

// OptInt64 is CheckInt64, but returns a default if the argument is nil or absent.
func (s *State) OptInt64(n int, fallback int64) int64 {
	if s.Arg(n).IsNil() {
		return fallback
	}
	return s.CheckInt64(n)
}

// OptInt is CheckInt, but returns a default if the argument is nil or absent.
func (s *State) OptInt(n, fallback int) int { return int(int32(s.OptInt64(n, int64(fallback)))) }

// CheckString returns the nth argument, which must be a string or a number.
func (s *State) CheckString(n int) string {
	text, ok := s.ToText(s.Arg(n))
	if !ok {
		s.argTypeError(n, KindString)
	}
	return text
}

// OptString is CheckString, but returns a default if the argument is nil or absent.
func (s *State) OptString(n int, fallback string) string {
	if s.Arg(n).IsNil() {
		return fallback
	}
	return s.CheckString(n)
}

// CheckTable returns the nth argument, which must be a table.
func (s *State) CheckTable(n int) *Table {
	t := s.Arg(n).Table()
	if t == nil {
		s.argTypeError(n, KindTable)
	}
	return t
}

// CheckFunction returns the nth argument, which must be a function.
func (s *State) CheckFunction(n int) *Function {
	f := s.Arg(n).Function()
	if f == nil {
		s.argTypeError(n, KindFunction)
	}
	return f
}
