package stdlib

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm"
)

// This file implements cmsgpack.unpack, unpack_one and unpack_limit, which decode MessagePack for
// Lua scripts, with Redis's limits and error messages. Errorf raises a Lua error and does not
// return. Spend charges the script's budget of steps.

func msgpackUnpackOne(s *luavm.State) int {
	offset := s.OptInt64(2, 0)
	s.SetTop(min(s.Top(), 1))
	return msgpackUnpack(s, 1, offset)
}

func msgpackUnpackLimit(s *luavm.State) int {
	limit, offset := s.CheckInt64(2), s.OptInt64(3, 0)
	s.SetTop(1)
	return msgpackUnpack(s, limit, offset)
}

// msgpackUnpack returns the offset of the remaining input, or -1, and up to limit values. If limit
// and offset are both zero, it returns only the values, all of them.
func msgpackUnpack(s *luavm.State, limit, offset int64) int {
	data := s.CheckString(1)
	if offset < 0 || limit < 0 {
		s.Errorf("Invalid request to unpack with offset of %d and limit of %d.", int32(offset), len(data))
	}
	if offset > int64(len(data)) {
		s.Errorf("Start offset %d greater than input length %d.", int32(offset), len(data))
	}
	u := unpacker{s, data[offset:]}
	all, n := limit == 0 && offset == 0, 0
	for ; u.rest != "" && (all || int64(n) < limit); n++ {
		s.Push(u.value(s.Top()))
	}
	if all {
		return n
	}
	next := -1
	if u.rest != "" {
		next = len(data) - len(u.rest)
	}
	s.Insert(2, luavm.Int(next))
	return n + 1
}

type unpacker struct {
	state *luavm.State
	rest  string
}

func (u *unpacker) take(n uint64) string {
	if n > uint64(len(u.rest)) {
		u.state.Errorf("Missing bytes in input.")
	}
	taken := u.rest[:n]
	u.rest = u.rest[n:]
	return taken
}

func (u *unpacker) unsigned(size int) uint64 { return readUnsigned(u.take(uint64(size)), true) }

// value unpacks one value. slots is the number of values that Redis would have on its stack, which
// limits the depth.
func (u *unpacker) value(slots int) luavm.Value {
	u.state.Spend(1)
	first := u.take(1)[0]
	if slots >= luavm.MaxNativeValues {
		u.state.Errorf("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
	}
	switch {
	case first < packFixMap || first >= packNegative:
		return luavm.Int(int(int8(first)))
	case first < packFixArray:
		return u.table(uint64(first-packFixMap), slots)
	case first < packFixStr:
		return u.array(uint64(first-packFixArray), slots)
	case first < packNil:
		return luavm.String(u.take(uint64(first - packFixStr)))
	}
	switch first {
	case packNil:
	case packFalse, packTrue:
		return luavm.Bool(first == packTrue)
	case packFloat32:
		return luavm.Number(float64(math.Float32frombits(uint32(u.unsigned(4)))))
	case packFloat64:
		return luavm.Number(math.Float64frombits(u.unsigned(8)))
	case packUint8, packUint8 + 1, packUint8 + 2, packUint8 + 3: // the largest wrap around, as in Redis
		return luavm.Number(float64(int64(u.unsigned(1 << (first - packUint8)))))
	case packInt8, packInt8 + 1, packInt8 + 2, packInt8 + 3:
		size := 1 << (first - packInt8)
		unused := 64 - 8*size
		return luavm.Number(float64(int64(u.unsigned(size)<<unused) >> unused))
	case packStr8, packStr8 + 1, packStr8 + 2:
		return luavm.String(u.take(u.unsigned(1 << (first - packStr8))))
	case packArray16, packArray16 + 1:
		return u.array(u.unsigned(2<<(first-packArray16)), slots)
	case packMap16, packMap16 + 1:
		return u.table(u.unsigned(2<<(first-packMap16)), slots)
	default:
		u.state.Errorf("Bad data format in input.")
	}
	return luavm.Value{}
}

func (u *unpacker) array(n uint64, slots int) luavm.Value {
	if slots+2 > luavm.MaxNativeValues {
		u.state.Errorf("stack overflow (in function mp_decode_to_lua_array)")
	}
	t := u.state.NewTable(0, 0)
	for i := range n {
		t.SetInt(int(i)+1, u.value(slots+2))
	}
	return t.Value()
}

func (u *unpacker) table(n uint64, slots int) luavm.Value {
	t := u.state.NewTable(0, 0)
	for range n {
		t.Set(u.value(slots+1), u.value(slots+2))
	}
	return t.Value()
}
