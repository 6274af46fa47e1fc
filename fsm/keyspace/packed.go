package keyspace

import (
	"math"
	"math/bits"
	"unsafe"

	"github.com/quorate/quorate/fsm/listpack"
)

// body is what a value holds: bytes, an object, or a number.
type body struct {
	p    unsafe.Pointer // The first byte, or the object. For a number, see NewInt.
	len  uint32
	cap  capacity
	kind Kind // This and enc are set only within a Value.
	enc  stringEncoding
}

// capacity is that of a slice, rounded down to a floating-point number with mantissaBits.
type capacity uint16

const mantissaBits = 11

func capacityOf(n int) capacity {
	exact := uint32(min(uint64(n), math.MaxUint32))
	shift := bits.Len32(exact >> mantissaBits)
	return capacity(shift<<mantissaBits) | capacity(exact>>shift)
}

func (b *body) bytes() []byte {
	rounded := uint32(b.cap&(1<<mantissaBits-1)) << (b.cap >> mantissaBits)
	return unsafe.Slice((*byte)(b.p), max(b.len, rounded))[:b.len]
}

// setBytes takes over s.
func (b *body) setBytes(s []byte) {
	b.p, b.len, b.cap = unsafe.Pointer(unsafe.SliceData(s)), uint32(len(s)), capacityOf(cap(s))
}

// packed is what a collection is made of: a listpack while it is small, or a B.
// Small collections are many, so both share the room of one, which is that of a Value. The
// zero value is neither: cap is 0 where there is no listpack.
type packed[B any] struct{ body }

// lp returns the listpack, nil if there is none.
func (x *packed[B]) lp() listpack.LP {
	if x.cap == 0 {
		return nil
	}
	return x.bytes()
}

// setLP makes a listpack, which is not nil, the content.
func (x *packed[B]) setLP(lp listpack.LP) { x.setBytes(lp) }

// big returns the B, nil if there is none.
func (x *packed[B]) big() *B {
	if x.cap != 0 {
		return nil
	}
	return (*B)(x.p)
}

// setBig makes a B the content.
func (x *packed[B]) setBig(b *B) { x.p, x.len, x.cap = unsafe.Pointer(b), 0, 0 }
