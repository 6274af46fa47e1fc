package stdlib

import (
	"fmt"
	"math"
	"math/bits"
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
)

// This file implements Lua 5.1's global functions, such as pcall, tonumber and unpack, with Redis's
// results and error messages. Scripts run on every replica, so nothing may reveal addresses or the
// state of the garbage collector. A library function reads its arguments from the Lua stack, pushes
// its results, and returns their number.

var (
	keyMetatable = luavm.Key("__metatable")
	keyToString  = luavm.Key("__tostring")
	keyErr       = luavm.Key("err")
)

func (l *Libraries) openBase(s *luavm.State) {
	s.Globals.SetField("_G", s.Globals.Value())
	s.Globals.SetField("_VERSION", luavm.String("Lua 5.1"))
	s.Globals.SetField("next", s.NewNext().Value())
	Register(s, s.Globals, []Entry{
		{"assert", assert}, {"collectgarbage", l.collectGarbage}, {"gcinfo", gcInfo}, {"error", raise},
		{"getmetatable", getMetatable}, {"setmetatable", setMetatable},
		{"ipairs", iteration(s.NewIpairsIterator(), luavm.Int(0))}, {"pairs", iteration(s.NewNext(), luavm.Value{})},
		{"load", load}, {"loadstring", loadString}, {"pcall", pcall}, {"xpcall", xpcall},
		{"rawequal", rawEqual}, {"rawget", rawGet}, {"rawset", rawSet}, {"select", selectArgs},
		{"tonumber", toNumber}, {"type", typeOf}, {"unpack", unpack},
		{"tostring", func(s *luavm.State) int { return s.Return(l.ToString(s, s.CheckAny(1))) }},
	})
}

func assert(s *luavm.State) int {
	if !s.CheckAny(1).Truthy() {
		s.Errorf("%s", luavm.CString(s.OptString(2, "assertion failed!")))
	}
	return s.Top()
}

// collectGarbage collects nothing. "count" reports what the run has allocated, which is the same on
// every replica.
func (l *Libraries) collectGarbage(s *luavm.State) int {
	options := []string{"count", "step", "setpause", "setstepmul", "collect", "stop", "restart"}
	option := options[checkOption(s, 1, s.OptString(1, "collect"), options...)]
	argument, previous := s.OptInt(2, 0), 0
	switch option {
	case "count":
		return gcInfo(s)
	case "step":
		return s.Return(luavm.Bool(true))
	case "setpause":
		previous, l.pause = l.pause, argument
	case "setstepmul":
		previous, l.stepMultiplier = l.stepMultiplier, argument
	}
	return s.Return(luavm.Int(previous))
}

func gcInfo(s *luavm.State) int { return s.Return(luavm.Int(int(s.BytesUsed() >> 10))) }

func raise(s *luavm.State) int {
	v, level := s.Arg(1), s.OptInt(2, 1)
	if text, ok := s.ToText(v); ok && level > 0 {
		s.Spend(int64(min(level, 1<<15) >> 4))
		v = s.NewString(s.Where(level) + text)
	}
	s.Raise(v)
	return 0
}

func getMetatable(s *luavm.State) int {
	meta := s.Metatable(s.CheckAny(1))
	if meta == nil {
		return s.Return(luavm.Value{})
	}
	if shown := meta.Get(keyMetatable); !shown.IsNil() {
		return s.Return(shown)
	}
	return s.Return(meta.Value())
}

func setMetatable(s *luavm.State) int {
	t, meta := s.CheckTable(1), s.Arg(2)
	if s.Top() < 2 || !meta.IsNil() && meta.Table() == nil {
		s.ArgError(2, "nil or table expected")
	}
	if !s.Metafield(t.Value(), keyMetatable).IsNil() {
		s.Errorf("cannot change a protected metatable")
	}
	t.SetMetatable(meta.Table())
	return s.Return(t.Value())
}

// iteration returns pairs or ipairs.
func iteration(iterator *luavm.Function, start luavm.Value) luavm.Native {
	return func(s *luavm.State) int {
		t := s.CheckTable(1)
		s.Push(iterator.Value())
		s.Push(t.Value())
		s.Push(start)
		return 3
	}
}

func loadString(s *luavm.State) int {
	source := s.CheckString(1)
	return loadChunk(s, s.OptString(2, source), func() (piece string) {
		piece, source = source, ""
		return piece
	})
}

func load(s *luavm.State) int {
	name, reader := s.OptString(2, "=(load)"), s.CheckFunction(1)
	var failed *luavm.Error
	results := loadChunk(s, name, func() string {
		s.SetTop(2)
		s.Push(reader.Value())
		if failed = s.ProtectedCall(0, nil); failed != nil || s.Arg(3).IsNil() {
			return ""
		}
		piece, ok := s.ToText(s.Arg(3))
		if !ok {
			failed = &luavm.Error{Value: s.NewString(s.Where(1) + "reader function must return a string")}
		}
		return piece
	})
	if failed != nil {
		return failure(s, luavm.Value{}, failed)
	}
	return results
}

func loadChunk(s *luavm.State, name string, read func() string) int {
	s.SpendBytes(len(name))
	p, err := s.Load(read, luavm.CString(name))
	if err != nil {
		s.Push(luavm.Value{})
		s.Push(s.NewString(err.Error()))
		return 2
	}
	return s.Return(s.NewChunk(p).Value())
}

// failure returns a status and the value of an error, unless the error ends the run.
func failure(s *luavm.State, status luavm.Value, err *luavm.Error) int {
	if err.Abort != nil {
		panic(err)
	}
	s.Push(status)
	s.Push(err.Value)
	return 2
}

// pcall is Redis's variant. If the error is a table, it returns the text in the table's err field,
// or else the table and that field.
func pcall(s *luavm.State) int {
	if s.Top() == 0 {
		s.Push(luavm.Bool(true)) // Redis calls its own status
	}
	err := s.ProtectedCall(s.Top()-1, nil)
	if err == nil {
		s.Insert(1, luavm.Bool(true))
		return s.Top()
	}
	failure(s, luavm.Bool(false), err)
	if err.Value.Table() != nil {
		message := s.Index(err.Value, keyErr)
		if message.IsString() || message.IsNumber() {
			s.Pop()
		}
		s.Push(message)
	}
	return s.Top()
}

func xpcall(s *luavm.State) int {
	handler := s.LuaHandler(s.CheckAny(2))
	s.SetTop(1)
	if err := s.ProtectedCall(0, handler); err != nil {
		return failure(s, luavm.Bool(false), err)
	}
	s.Insert(1, luavm.Bool(true))
	return s.Top()
}

func rawEqual(s *luavm.State) int {
	return s.Return(luavm.Bool(s.RawEqual(s.CheckAny(1), s.CheckAny(2))))
}

func rawGet(s *luavm.State) int { return s.Return(s.CheckTable(1).Get(s.CheckAny(2))) }

func rawSet(s *luavm.State) int {
	t := s.CheckTable(1)
	t.Set(s.CheckAny(2), s.CheckAny(3))
	return s.Return(t.Value())
}

func selectArgs(s *luavm.State) int {
	n := s.Top()
	if strings.HasPrefix(s.Arg(1).Str(), "#") {
		return s.Return(luavm.Int(n - 1))
	}
	i := s.CheckInt(1)
	if i < 0 {
		i += n
	}
	if i < 1 {
		s.ArgError(1, "index out of range")
	}
	return n - min(i, n)
}

func toNumber(s *luavm.State) int {
	var f float64
	var ok bool
	if base := s.OptInt(2, 10); base == 10 {
		f, ok = s.ToNumber(s.CheckAny(1))
	} else {
		text := s.CheckString(1)
		if base < 2 || base > 36 {
			s.ArgError(2, "base out of range")
		}
		s.SpendBytes(len(text))
		f, ok = parseUnsigned(luavm.CString(text), uint64(base))
	}
	if !ok {
		return s.Return(luavm.Value{})
	}
	return s.Return(luavm.Number(f))
}

// parseUnsigned follows C's strtoul: negative numbers wrap around, and large ones saturate.
func parseUnsigned(text string, base uint64) (float64, bool) {
	text = strings.Trim(text, " \t\n\v\f\r")
	text, negative := strings.CutPrefix(text, "-")
	if !negative {
		text = strings.TrimPrefix(text, "+")
	}
	if base == 16 && len(text) > 2 && text[0] == '0' && text[1]|0x20 == 'x' {
		text = text[2:]
	}
	var n uint64
	overflow := false
	for _, c := range []byte(text) {
		digit := uint64(c - '0')
		if isAlpha(c) {
			digit = uint64(c|0x20-'a') + 10
		}
		if !isAlnum(c) || digit >= base {
			return 0, false
		}
		high, low := bits.Mul64(n, base)
		n = low + digit
		overflow = overflow || high != 0 || n < low
	}
	if overflow {
		n = math.MaxUint64
	} else if negative {
		n = -n
	}
	return float64(n), text != ""
}

func typeOf(s *luavm.State) int { return s.Return(luavm.String(s.CheckAny(1).Kind().String())) }

func unpack(s *luavm.State) int {
	t := s.CheckTable(1)
	first, last := s.OptInt(2, 1), optLast(s, 3, t)
	n := max(int64(last)-int64(first)+1, 0)
	if n > 0 && int64(s.Top())+n > luavm.MaxNativeValues {
		s.Errorf("too many results to unpack")
	}
	s.Spend(n / 2)
	for i := range int(n) {
		s.Push(t.GetInt(first + i))
	}
	return int(n)
}

// ToString is Lua's tostring. In place of addresses, objects are numbered in the order in which a
// run first shows them.
func (l *Libraries) ToString(s *luavm.State, v luavm.Value) luavm.Value {
	if handler := s.Metafield(v, keyToString); !handler.IsNil() {
		return s.Call1(handler, v)
	}
	switch v.Kind() {
	case luavm.KindString, luavm.KindNumber:
		text, _ := s.ToText(v)
		return luavm.String(text)
	case luavm.KindNil:
		return luavm.String("nil")
	case luavm.KindBool:
		if v.Truthy() {
			return luavm.String("true")
		}
		return luavm.String("false")
	case luavm.KindUserdata:
		return luavm.String("userdata: (nil)")
	}
	if l.addresses[v] == 0 {
		s.Allocate(64)
		s.KeepGarbage()
		if l.addresses == nil {
			l.addresses = map[luavm.Value]int{}
		}
		l.addresses[v] = len(l.addresses) + 1
	}
	return s.NewString(fmt.Sprintf("%s: 0x%012x", v.Kind(), l.addresses[v]))
}
