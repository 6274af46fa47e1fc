package stdlib

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
)

func openString(s *luavm.State) *luavm.Table {
	t := newLibrary(s, []Entry{
		{"byte", stringByte}, {"char", stringChar}, {"dump", stringDump}, {"format", stringFormat},
		{"find", func(s *luavm.State) int { return search(s, true) }},
		{"match", func(s *luavm.State) int { return search(s, false) }},
		{"gmatch", stringGmatch}, {"gsub", stringGsub},
		{"len", func(s *luavm.State) int { return s.Return(luavm.Int(len(s.CheckString(1)))) }},
		{"lower", func(s *luavm.State) int { return changeCase(s, 'A') }},
		{"upper", func(s *luavm.State) int { return changeCase(s, 'a') }},
		{"rep", stringRep}, {"reverse", stringReverse}, {"sub", stringSub},
	})
	t.SetField("gfind", t.Get(luavm.String("gmatch")))
	return t
}

// fromStart converts a position that may count from the end of a string, where -1 is the last byte.
func fromStart(position int64, length int) int64 {
	if position < 0 {
		position += int64(length) + 1
	}
	return max(position, 0)
}

// substring returns the bytes from position i to position j.
func substring(text string, i, j int64) string {
	i, j = max(fromStart(i, len(text)), 1), min(fromStart(j, len(text)), int64(len(text)))
	if i > j {
		return ""
	}
	return text[i-1 : j]
}

func stringSub(s *luavm.State) int {
	return s.Return(luavm.String(substring(s.CheckString(1), s.CheckInt64(2), s.OptInt64(3, -1))))
}

func stringByte(s *luavm.State) int {
	text := s.CheckString(1)
	first := fromStart(s.OptInt64(2, 1), len(text))
	text = substring(text, first, s.OptInt64(3, first))
	checkStack(s, len(text), "string slice too long")
	s.Spend(int64(len(text) / 2))
	for _, c := range []byte(text) {
		s.Push(luavm.Int(int(c)))
	}
	return len(text)
}

func stringChar(s *luavm.State) int {
	b := s.NewBuffer()
	s.Spend(int64(s.Top() / 2))
	for i := 1; i <= s.Top(); i++ {
		c := s.CheckInt(i)
		if c != int(byte(c)) {
			s.ArgError(i, "invalid value")
		}
		b.AddByte(byte(c))
	}
	return s.Return(b.Finish())
}

// stringDump returns only the signature of compiled code. Redis does not load compiled code either.
func stringDump(s *luavm.State) int {
	if s.CheckFunction(1).IsNative() {
		s.Errorf("unable to dump given function")
	}
	return s.Return(luavm.String("\x1bLua"))
}

// changeCase flips the case of the letters in the alphabet that starts at first.
func changeCase(s *luavm.State, first byte) int {
	b := copyOf(s, s.CheckString(1))
	bytes := b.Bytes()
	for i, c := range bytes {
		if c-first < 26 {
			bytes[i] = c ^ 0x20
		}
	}
	return s.Return(b.Finish())
}

func stringReverse(s *luavm.State) int {
	b := copyOf(s, s.CheckString(1))
	slices.Reverse(b.Bytes())
	return s.Return(b.Finish())
}

// copyOf returns a buffer with text, and charges for one pass over it.
func copyOf(s *luavm.State, text string) luavm.Buffer {
	s.SpendBytes(len(text))
	b := s.NewBuffer()
	b.Add(text)
	return b
}

func stringRep(s *luavm.State) int {
	text, n := s.CheckString(1), max(s.CheckInt(2), 0)
	size := int64(len(text)) * int64(n)
	if size > luavm.MaxString {
		s.Abort(luavm.ErrMemory)
	}
	s.AllocateValue(size)
	s.Spend(size / 64)
	return s.Return(luavm.String(strings.Repeat(text, n)))
}
