package keyspace

import (
	"encoding/binary"
	"unsafe"
)

// hashEntry is a hash field and its value in one allocation, in one of two layouts:
//
//	field value
//	field expiry(8) length(8) value     if the field expires, or the value has 2 GiB or more
//
// Spare is the length of the value in the first layout, and the constant extended in the second.
// Fields without an expiry thus need no memory for one.
type hashEntry struct{ Name }

const (
	extended  = 1 << 31
	extension = 8 + 8
)

func newHashEntry(field, value []byte, at int64) hashEntry {
	n := len(field)
	if at == 0 && uint64(len(value)) < extended {
		both := make([]byte, n+len(value))
		copy(both, field)
		copy(both[n:], value)
		return hashEntry{Name{unsafe.SliceData(both), uint32(n), uint32(len(value))}}
	}
	all := make([]byte, n+extension+len(value))
	copy(all, field)
	binary.NativeEndian.PutUint64(all[n:], uint64(at))
	binary.NativeEndian.PutUint64(all[n+8:], uint64(len(value)))
	copy(all[n+extension:], value)
	return hashEntry{Name{unsafe.SliceData(all), uint32(n), extended}}
}

func (e *hashEntry) value() []byte {
	if e.Spare != extended {
		return unsafe.Slice(e.p, e.n+e.Spare)[e.n:]
	}
	from := int(e.n) + extension
	head := unsafe.Slice(e.p, from)
	return unsafe.Slice(e.p, from+int(binary.NativeEndian.Uint64(head[from-8:])))[from:]
}

// expireAt returns when the field expires, Unix ms, or 0.
func (e *hashEntry) expireAt() int64 {
	if e.Spare != extended {
		return 0
	}
	return int64(binary.NativeEndian.Uint64(unsafe.Slice(e.p, e.n+8)[e.n:]))
}
