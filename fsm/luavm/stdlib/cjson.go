package stdlib

import (
	"fmt"
	"math"

	"github.com/quorate/quorate/fsm/luavm"
)

// The values of a setting that is switched on or off.
const (
	off = iota
	on
	asNull // only for encodeInvalid
)

// jsonConfig holds the settings of one cjson table.
type jsonConfig struct {
	sparseConvert, sparseRatio, sparseSafe int
	encodeDepth, decodeDepth               int
	precision                              int
	keepBuffer                             int // has no effect
	encodeInvalid, decodeInvalid           int
}

var defaultJSON = jsonConfig{
	sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, precision: 14,
	keepBuffer: on, decodeInvalid: on,
}

// openJSON returns a table with the interface of Lua CJSON 2.1.0.
func openJSON(s *luavm.State, c *jsonConfig) *luavm.Table {
	integer := func(v *int, most int) luavm.Native {
		return func(s *luavm.State) int {
			limitArgs(s, 1)
			return integerSetting(s, 1, v, 1, most)
		}
	}
	switchable := func(v *int, words ...string) luavm.Native {
		return func(s *luavm.State) int {
			limitArgs(s, 1)
			return switchSetting(s, v, words...)
		}
	}
	t := newLibrary(s, []Entry{
		{"encode", c.encode}, {"decode", c.decode}, {"encode_sparse_array", c.setSparse},
		{"encode_max_depth", integer(&c.encodeDepth, math.MaxInt32)},
		{"decode_max_depth", integer(&c.decodeDepth, math.MaxInt32)},
		{"encode_number_precision", integer(&c.precision, 14)},
		{"encode_keep_buffer", switchable(&c.keepBuffer, "off", "on")},
		{"encode_invalid_numbers", switchable(&c.encodeInvalid, "off", "on", "null")},
		{"decode_invalid_numbers", switchable(&c.decodeInvalid, "off", "on")},
		{"new", newJSON},
	})
	t.SetField("null", luavm.Null())
	t.SetField("_NAME", luavm.String("cjson"))
	t.SetField("_VERSION", luavm.String("2.1.0"))
	return t
}

func newJSON(s *luavm.State) int {
	s.Allocate(512)
	s.Spend(50)
	c := defaultJSON
	return s.Return(openJSON(s, &c).Value())
}

// limitArgs rejects more than n arguments, and adds nils for missing ones.
func limitArgs(s *luavm.State, n int) {
	if s.Top() > n {
		s.ArgError(n+1, "found too many arguments")
	}
	s.SetTop(n)
}

func (c *jsonConfig) setSparse(s *luavm.State) int {
	limitArgs(s, 3)
	switchSetting(s, &c.sparseConvert, "off", "on")
	integerSetting(s, 2, &c.sparseRatio, 0, math.MaxInt32)
	integerSetting(s, 3, &c.sparseSafe, 0, math.MaxInt32)
	return 3
}

// integerSetting changes a setting if the nth argument is given, and pushes its value.
func integerSetting(s *luavm.State, n int, v *int, least, most int) int {
	i := s.OptInt(n, *v)
	if i < least || i > most {
		s.ArgError(1, fmt.Sprintf("expected integer between %d and %d", least, most))
	}
	*v = i
	return s.Return(luavm.Int(i))
}

// switchSetting changes a setting if the first argument is given, and pushes its value.
func switchSetting(s *luavm.State, v *int, words ...string) int {
	switch arg := s.Arg(1); {
	case arg.Kind() == luavm.KindBool:
		if *v = off; arg.Truthy() {
			*v = on
		}
	case !arg.IsNil():
		*v = checkOption(s, 1, s.CheckString(1), words...)
	}
	if *v == asNull {
		return s.Return(luavm.String("null"))
	}
	return s.Return(luavm.Bool(*v == on))
}
