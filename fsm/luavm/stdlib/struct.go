package stdlib

import (
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
)

// This file implements the struct library that Redis offers to Lua scripts. struct.pack and
// struct.unpack convert between values and binary records. A format such as ">I2s" describes the
// record: here a big-endian unsigned integer of two bytes, and a zero-terminated string. Sizes and
// the default byte order are those of x86-64 on every architecture, so that replicas agree.

const (
	maxIntegerSize = 32
	maxAlignment   = 8
	integerOptions = "bBhHlLTiI"
)

func openStruct(s *luavm.State) *luavm.Table {
	return newLibrary(s, []Entry{{"pack", structPack}, {"unpack", structUnpack}, {"size", structSize}})
}

// layout reads the format string of the struct library, one option at a time.
type layout struct {
	state     *luavm.State
	rest      string
	bigEndian bool
	alignment int

	option byte
	size   int
}

func newLayout(s *luavm.State) *layout {
	format := s.CheckString(1)
	s.SpendBytes(len(format))
	return &layout{state: s, rest: luavm.CString(format), alignment: 1}
}

// next reads an option and its size, and reports false at the end.
func (l *layout) next() bool {
	if l.rest == "" {
		return false
	}
	l.state.Spend(1)
	l.option, l.rest, l.size = l.rest[0], l.rest[1:], 0
	switch l.option {
	case 'b', 'B', 'x':
		l.size = 1
	case 'h', 'H':
		l.size = 2
	case 'f':
		l.size = 4
	case 'l', 'L', 'T', 'd':
		l.size = 8
	case 'c':
		l.size = l.count(1)
	case 'i', 'I':
		if l.size = l.count(4); l.size > maxIntegerSize {
			l.state.Errorf("integral size %d is larger than limit of %d", l.size, maxIntegerSize)
		}
	}
	return true
}

// count reads an optional number.
func (l *layout) count(fallback int) int {
	if !isDigit(byteAt(l.rest, 0)) {
		return fallback
	}
	var n int64
	for ; isDigit(byteAt(l.rest, 0)); l.rest = l.rest[1:] {
		if n = n*10 + int64(l.rest[0]-'0'); n > math.MaxInt32 {
			l.state.Errorf("integral size overflow")
		}
	}
	return int(n)
}

// control applies an option that has no value.
func (l *layout) control() {
	switch l.option {
	case ' ':
	case '<', '>':
		l.bigEndian = l.option == '>'
	case '!':
		if l.alignment = l.count(maxAlignment); l.alignment == 0 || l.alignment&(l.alignment-1) != 0 {
			l.state.Errorf("alignment %d is not a power of 2", l.alignment)
		}
	default:
		l.state.ArgError(1, "invalid format option '"+string([]byte{l.option})+"'")
	}
}

// padding returns the number of bytes that align the current option at the given offset.
func (l *layout) padding(offset uint64) int {
	if l.size == 0 || l.option == 'c' {
		return 0
	}
	mask := min(l.size, l.alignment) - 1
	return (mask + 1 - int(offset)&mask) & mask
}

func (l *layout) isInteger() bool { return strings.IndexByte(integerOptions, l.option) >= 0 }

func structSize(s *luavm.State) int {
	var total int64
	for l := newLayout(s); l.next(); {
		total += int64(l.padding(uint64(total))) + int64(l.size)
		switch {
		case l.option == 's':
			s.ArgError(1, "option 's' has no fixed size")
		case l.option == 'c' && l.size == 0:
			s.ArgError(1, "option 'c0' has no fixed size")
		case !isAlnum(l.option):
			l.control()
		}
	}
	return s.Return(luavm.Number(float64(total)))
}

func structPack(s *luavm.State) int {
	l, b := newLayout(s), s.NewBuffer()
	s.Push(luavm.Value{}) // Redis reports the first missing argument as nil
	for arg := 2; l.next(); {
		for range l.padding(uint64(b.Len())) {
			b.AddByte(0)
		}
		switch {
		case l.isInteger():
			l.write(&b, number.Uint64(s.CheckNumber(arg)))
		case l.option == 'f':
			l.write(&b, uint64(math.Float32bits(float32(s.CheckNumber(arg)))))
		case l.option == 'd':
			l.write(&b, math.Float64bits(s.CheckNumber(arg)))
		case l.option == 'c' || l.option == 's':
			l.writeText(&b, arg)
		case l.option == 'x':
			b.AddByte(0)
			continue
		default:
			l.control()
			continue
		}
		arg++
	}
	return s.Return(b.Finish())
}

// write appends n in the size of the current option. Bytes beyond the eighth are zero.
func (l *layout) write(b *luavm.Buffer, n uint64) {
	for i := range l.size {
		if l.bigEndian {
			i = l.size - 1 - i
		}
		b.AddByte(byte(n >> (8 * i)))
	}
}

func (l *layout) writeText(b *luavm.Buffer, arg int) {
	text := l.state.CheckString(arg)
	if len(text) < l.size {
		l.state.ArgError(arg+1, "string too short") // Redis names the next argument
	}
	if l.size > 0 {
		text = text[:l.size]
	}
	if b.Add(text); l.option == 's' {
		b.AddByte(0)
	}
}

// readUnsigned returns the low 64 bits of an integer.
func readUnsigned(data string, bigEndian bool) (n uint64) {
	for i := range len(data) {
		if !bigEndian {
			i = len(data) - 1 - i
		}
		n = n<<8 | uint64(data[i])
	}
	return n
}

func structUnpack(s *luavm.State) int {
	l, data := newLayout(s), s.CheckString(2)
	offset := uint64(s.OptInt64(3, 1)) // a negative one is beyond any data
	if offset == 0 {
		s.ArgError(3, "offset must be 1 or greater")
	}
	offset--
	field := func(size uint64) string {
		if size > uint64(len(data)) || offset > uint64(len(data))-size {
			s.ArgError(2, "data string too short")
		}
		return data[offset : offset+size]
	}
	args := s.Top()
	for l.next() {
		offset += uint64(l.padding(offset))
		bytes := field(uint64(l.size))
		checkStack(s, 2, "too many results")
		switch l.option {
		case 'x':
		case 'c':
			if l.size == 0 {
				bytes = field(popSize(s, s.Top() > args))
			}
			s.Push(luavm.String(bytes))
		case 's':
			text, _, found := strings.Cut(data[offset:], "\x00")
			if s.SpendBytes(len(text)); !found {
				s.Errorf("unfinished string in data")
			}
			s.Push(luavm.String(text))
			offset += uint64(len(text)) + 1
		default:
			if l.isInteger() || l.option == 'f' || l.option == 'd' {
				s.Push(luavm.Number(l.read(bytes)))
			} else {
				l.control()
			}
		}
		offset += uint64(len(bytes))
	}
	s.Push(luavm.Number(float64(int64(offset + 1))))
	return s.Top() - args
}

// popSize removes the previous result, which gives the length of a c0 string.
func popSize(s *luavm.State, present bool) uint64 {
	size, ok := s.ToNumber(s.Pop())
	if !present || !ok {
		s.Errorf("format 'c0' needs a previous size")
	}
	return number.Uint64(size)
}

func (l *layout) read(bytes string) float64 {
	n := readUnsigned(bytes, l.bigEndian)
	switch {
	case l.option == 'f':
		return float64(math.Float32frombits(uint32(n)))
	case l.option == 'd':
		return math.Float64frombits(n)
	case isUpper(l.option):
		return float64(n)
	}
	if sign := ^uint64(0) << (uint(8*len(bytes)-1) & 63); n&sign != 0 { // the shift wraps as on x86-64
		n |= sign
	}
	return float64(int64(n))
}
