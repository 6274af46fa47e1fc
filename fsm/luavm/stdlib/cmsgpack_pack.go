package stdlib

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
)

// This file defines the cmsgpack library that Redis offers to Lua scripts, and implements
// cmsgpack.pack, which encodes its arguments as MessagePack. Each value takes its shortest form.
// Values that MessagePack cannot express, such as functions, become nil.

// The first bytes of MessagePack values. Wider variants of a type follow its narrowest one.
const (
	packFixMap   = 0x80
	packFixArray = 0x90
	packFixStr   = 0xa0
	packNil      = 0xc0
	packFalse    = 0xc2
	packTrue     = 0xc3
	packFloat32  = 0xca
	packFloat64  = 0xcb
	packUint8    = 0xcc
	packInt8     = 0xd0
	packStr8     = 0xd9
	packArray16  = 0xdc
	packMap16    = 0xde
	packNegative = 0xe0
)

// maxPackDepth is the depth at which tables are packed as nil.
const maxPackDepth = 16

func openMsgpack(s *luavm.State) *luavm.Table {
	t := newLibrary(s, []Entry{
		{"pack", msgpackPack},
		{"unpack", func(s *luavm.State) int { return msgpackUnpack(s, 0, 0) }},
		{"unpack_one", msgpackUnpackOne}, {"unpack_limit", msgpackUnpackLimit},
	})
	t.SetField("_NAME", luavm.String("cmsgpack"))
	t.SetField("_VERSION", luavm.String("lua-cmsgpack 0.4.0"))
	t.SetField("_COPYRIGHT", luavm.String("Copyright (C) 2012, Salvatore Sanfilippo"))
	t.SetField("_DESCRIPTION", luavm.String("MessagePack C implementation for Lua"))
	return t
}

type packer struct {
	state *luavm.State
	out   luavm.Buffer
}

func msgpackPack(s *luavm.State) int {
	if s.Top() == 0 {
		s.ArgError(0, "MessagePack pack needs input.")
	}
	if 2*s.Top() > luavm.MaxNativeValues {
		s.ArgError(0, "Too many arguments for MessagePack pack.")
	}
	p := packer{s, s.NewBuffer()}
	for i := 1; i <= s.Top(); i++ {
		p.value(s.Arg(i), 0)
	}
	return s.Return(p.out.Finish())
}

func (p *packer) value(v luavm.Value, depth int) {
	p.state.Spend(1)
	switch kind := v.Kind(); {
	case kind == luavm.KindString:
		p.text(v.Str())
	case kind == luavm.KindNumber:
		p.number(v.Float())
	case kind == luavm.KindBool && v.Truthy():
		p.out.AddByte(packTrue)
	case kind == luavm.KindBool:
		p.out.AddByte(packFalse)
	case kind == luavm.KindTable && depth < maxPackDepth:
		p.table(v.Table(), depth+1)
	default:
		p.out.AddByte(packNil)
	}
}

// fixed writes a first byte and the low bytes of n.
func (p *packer) fixed(first byte, n uint64, size int) {
	p.out.AddByte(first)
	for shift := 8 * (size - 1); shift >= 0; shift -= 8 {
		p.out.AddByte(byte(n >> shift))
	}
}

// shortest writes n in the narrowest variant of a type in which magnitude fits. size is the width
// of the type's first variant.
func (p *packer) shortest(first byte, size int, n, magnitude uint64) {
	for size < 8 && magnitude>>(8*size) != 0 {
		first, size = first+1, 2*size
	}
	p.fixed(first, n, size)
}

func (p *packer) text(text string) {
	if n := uint64(len(text)); n < 32 {
		p.out.AddByte(packFixStr | byte(n))
	} else {
		p.shortest(packStr8, 1, n, n)
	}
	p.out.Add(text)
}

func (p *packer) number(f float64) {
	switch i := number.Int64(f); {
	case float64(i) != f && float64(float32(f)) == f:
		p.fixed(packFloat32, uint64(math.Float32bits(float32(f))), 4)
	case float64(i) != f:
		p.fixed(packFloat64, math.Float64bits(f), 8)
	case -32 <= i && i <= 127:
		p.out.AddByte(byte(i))
	case i > 0:
		p.shortest(packUint8, 1, uint64(i), uint64(i))
	default:
		p.shortest(packInt8, 1, uint64(i), uint64(^i)<<1)
	}
}

// table packs an array if the keys are exactly 1 to n, and otherwise a map.
func (p *packer) table(t *luavm.Table, depth int) {
	n, largest := 0, 0.0
	var c luavm.Cursor
	for key, _ := t.Next(&c); !key.IsNil(); key, _ = t.Next(&c) {
		if n++; key.IsNumber() && key.Float() >= 1 && key.Float() == math.Floor(key.Float()) {
			largest = max(largest, key.Float())
		} else {
			largest = math.Inf(1)
		}
	}
	p.state.Spend(int64(n))
	if largest == float64(n) {
		p.header(packFixArray, packArray16, n)
		for i := 1; i <= n; i++ {
			p.value(t.GetInt(i), depth)
		}
		return
	}
	p.header(packFixMap, packMap16, n)
	c = 0
	for key, value := t.Next(&c); !key.IsNil(); key, value = t.Next(&c) {
		p.value(key, depth)
		p.value(value, depth)
	}
}

func (p *packer) header(fix, wide byte, n int) {
	if n < 16 {
		p.out.AddByte(fix | byte(n))
	} else {
		p.shortest(wide, 2, uint64(n), uint64(n))
	}
}
