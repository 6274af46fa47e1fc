package keyspace

import (
	"encoding/binary"
	"unsafe"

	"github.com/quorate/quorate/internal/slab"
)

// An entry has 32 bytes, because it is the largest overhead of a small key. Its expiry follows the key
// in the same block, which a lookup has just read, so that short keys without an expiry pay nothing for it.
//
// Storing the whole entry in that block would save nothing: the dictionary would need a pointer to it,
// and the collector would no longer see the pointers to collections.

// Entry is one key with its value and expiry.
type Entry struct {
	Name // Spare has the record of accesses (access.go) and the flags below.
	Value
}

const (
	openBit    = 1 << 31 // The entry is not counted in DB.used at the moment; see usage.go.
	trailerBit = 1 << 30 // A trailer follows the key.
)

// A trailer has an expiry time, and the position in the expiry index plus one. Both are zero for a key
// without an expiry.
type trailer [8 + 4]byte

func (t *trailer) time() int64       { return int64(binary.NativeEndian.Uint64(t[:])) }
func (t *trailer) setTime(at int64)  { binary.NativeEndian.PutUint64(t[:], uint64(at)) }
func (t *trailer) position() int     { return int(binary.NativeEndian.Uint32(t[8:])) - 1 }
func (t *trailer) setPosition(i int) { binary.NativeEndian.PutUint32(t[8:], uint32(i+1)) }

func (e *Entry) hasTrailer() bool { return e.Spare&trailerBit != 0 }

// trailer requires hasTrailer.
func (e *Entry) trailer() *trailer { return (*trailer)(unsafe.Add(unsafe.Pointer(e.Name.p), e.n)) }

// expires reports whether the entry is in the expiry index.
func (e *Entry) expires() bool { return e.hasTrailer() && e.trailer().position() >= 0 }

// SetValue gives the key another value.
func (e *Entry) SetValue(v Value) { e.become(v) }

// ExpireAt returns the expiry as Unix time in milliseconds, or 0 for none.
func (e *Entry) ExpireAt() int64 {
	if !e.hasTrailer() {
		return 0
	}
	return e.trailer().time()
}

// keyBlock returns the key with its trailer, if it has one.
func (e *Entry) keyBlock() []byte {
	if e.hasTrailer() {
		return unsafe.Slice(e.Name.p, int(e.n)+len(trailer{}))
	}
	return unsafe.Slice(e.Name.p, e.n)
}

// moveKey copies the key block to a new one that has extra more bytes, and returns the old one.
func (e *Entry) moveKey(mem *slab.Arena, extra int) unsafe.Pointer {
	old := e.keyBlock()
	e.Name.p = allocKey(mem, len(old)+extra)
	copy(e.keyBlock(), old)
	return unsafe.Pointer(unsafe.SliceData(old))
}

// setExpiryTime changes the time in the trailer of e.
func (db *DB) setExpiryTime(e *Entry, at int64) {
	old := e.trailer().time()
	db.expirySum[0] += at>>32 - old>>32
	db.expirySum[1] += int64(uint32(at)) - int64(uint32(old))
	e.trailer().setTime(at)
}
